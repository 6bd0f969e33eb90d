//! Encodes rows with one type of message, whose schema id it finds before the first row.

use std::collections::BTreeMap;

use arrow::array::{BinaryArray, BinaryBuilder};
use async_trait::async_trait;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use prost_reflect::{FileDescriptor, MessageDescriptor};
use rainstorm_core::Result;
use rainstorm_core::batch::Batch;
use rainstorm_core::format::message::{CodecSpec, MessageEncoder};
use rainstorm_core::option::{OptionError, OptionResult, OptionSubject};
use serde_json::Value;

use super::derive::derive;
use super::schema::ProtobufSchema;
use crate::protobuf::descriptor::DescriptorSource;
use crate::protobuf::encoder::RowWriter;
use crate::protobuf::imports::is_built_in;
use crate::protobuf::indexes::Counting;
use crate::protobuf::options::{CLASS_NAME, DESCRIPTOR_FILE};
use crate::registry::options::declared_schema;
use crate::registry::{SchemaType, Subject, prefix};

/// Where the type of the messages is defined.
enum Definition {
    /// In the latest schema of the subject.
    Latest,
    /// In a file that the options name.
    File(Box<DescriptorSource>),
    /// In the schema that is declared, or derived from the columns.
    Compiled(MessageDescriptor),
}

impl Definition {
    fn of_table(spec: &CodecSpec) -> OptionResult<Self> {
        let options = &spec.options;
        if options.is_set(&DESCRIPTOR_FILE) {
            options.required(&CLASS_NAME, "a table with a descriptor file")?;
            return Ok(Self::File(Box::new(DescriptorSource::new(spec)?)));
        }
        let message = if let Some((key, text)) = declared_schema(options) {
            let message = ProtobufSchema::of_text(text).and_then(|it| it.chosen(options));
            message.map_err(|reason| {
                OptionError::about(&key, format_args!("is not a valid Protobuf schema: {reason}"))
            })?
        } else {
            let text = derive(spec.columns.fields(), options.string(&CLASS_NAME))?;
            ProtobufSchema::of_text(&text).and_then(|it| it.indexed(&[])).map_err(|reason| {
                let message = format!("cannot derive a Protobuf schema from the table: {reason}");
                OptionError::new(OptionSubject::Connector, message)
            })?
        };
        RowWriter::new(message.clone(), spec)?;
        Ok(Self::Compiled(message))
    }
}

pub(super) struct RegistryEncoder {
    subject: Subject,
    definition: Definition,
    spec: CodecSpec,
    /// The writer, and the bytes before each message.
    prepared: Option<(RowWriter, Vec<u8>)>,
}

impl RegistryEncoder {
    pub(super) fn new(spec: &CodecSpec) -> OptionResult<Self> {
        let subject = Subject::new(spec, SchemaType::Protobuf)?;
        let definition =
            if subject.uses_latest() { Definition::Latest } else { Definition::of_table(spec)? };
        Ok(Self { subject, definition, spec: spec.clone(), prepared: None })
    }

    async fn prepare(&mut self) -> Result<(RowWriter, Vec<u8>)> {
        let message = match &self.definition {
            Definition::Latest => return self.prepare_latest().await,
            Definition::File(source) => source.load().await?,
            Definition::Compiled(message) => message.clone(),
        };
        let writer = RowWriter::new(message.clone(), &self.spec)?;
        let mut bytes = prefix(self.id_of(&message.parent_file()).await?);
        Counting::WithMapEntries.write(&message, &mut bytes);
        Ok((writer, bytes))
    }

    async fn prepare_latest(&mut self) -> Result<(RowWriter, Vec<u8>)> {
        let latest = self.subject.latest().await?;
        let prepared = ProtobufSchema::compile(&latest).and_then(|schema| {
            let (message, mut bytes) = (schema.chosen(&self.spec.options)?, prefix(latest.id));
            schema.counting.write(&message, &mut bytes);
            Ok((RowWriter::new(message, &self.spec).map_err(|error| error.to_string())?, bytes))
        });
        prepared.map_err(|reason| self.subject.mismatch(&reason))
    }

    /// Returns the id of a file, whose imports become references. As Confluent's Python client
    /// does, it sends descriptors in base64.
    async fn id_of(&mut self, main: &FileDescriptor) -> Result<u32> {
        let mut known: BTreeMap<String, Value> = BTreeMap::new();
        // Each file is imported by the one before it. Imports have no cycles.
        let mut open = vec![main.clone()];
        loop {
            let file = open.pop().unwrap_or_else(|| main.clone());
            let imports: Vec<_> =
                file.dependencies().filter(|it| !is_built_in(it.name())).collect();
            if let Some(next) = imports.iter().find(|it| !known.contains_key(it.name())) {
                open.extend([file, next.clone()]);
                continue;
            }
            let references: Vec<_> = imports.iter().map(|it| known[it.name()].clone()).collect();
            let text = BASE64_STANDARD.encode(file.encode_to_vec());
            if open.is_empty() {
                return self.subject.id_of(&text, &references).await;
            }
            let reference = self.subject.reference(file.name(), &text, &references).await?;
            known.insert(file.name().to_owned(), reference);
        }
    }
}

#[async_trait]
impl MessageEncoder for RegistryEncoder {
    async fn encode(&mut self, batch: &Batch) -> Result<BinaryArray> {
        let prepared = match self.prepared.take() {
            Some(prepared) => prepared,
            None if batch.is_empty() => return Ok(BinaryBuilder::new().finish()),
            None => self.prepare().await?,
        };
        let (writer, bytes) = self.prepared.insert(prepared);
        writer.write(batch, bytes)
    }
}
