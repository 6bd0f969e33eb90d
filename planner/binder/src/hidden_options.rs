//! Migrates the options in which releases 0.2 and 0.3 hid what a table had no field for.
//!
//! They are in catalogs and job records of those releases, and in the released `TableDefinition`. They
//! are still written in scripts, which have no other place for these fields.

use std::collections::BTreeMap;
use std::sync::Arc;

use rainstorm_catalog::{
    Attributes, Catalog, Constraints, ObjectRecord, SinkTarget, TableDefinition, TableKind,
    ViewDetails,
};
use rainstorm_core::wording::identifier_sql;
use rainstorm_parser::parse::type_from_text;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;

const PREFIX: &str = "attribute ";
pub const QUERY: &str = "materialized.query";
pub const RECORD: &str = "materialized.record";
/// What the name of a sink's external table begins with, in the definitions of its job.
const SINK_OUTPUT: &str = "sink ";

/// Returns whether an option is hidden.
pub fn is_hidden(key: &str) -> bool {
    key.starts_with(PREFIX) || key == QUERY || key == RECORD
}

/// The hidden options that have yet to be read.
struct Hidden(BTreeMap<String, String>);

impl Hidden {
    fn take<T: DeserializeOwned>(&mut self, name: &str) -> Result<Option<T>, String> {
        let json = self.0.remove(&format!("{PREFIX}{name}"));
        let value = json.map(|json| serde_json::from_str(&json)).transpose();
        value.map_err(|error| unreadable(&format!("its attribute '{name}'"), &error))
    }

    /// Replaces a value if its option is present.
    fn read<T: DeserializeOwned>(&mut self, name: &str, value: &mut T) -> Result<(), String> {
        self.take(name).map(|found| found.into_iter().for_each(|found| *value = found))
    }

    fn write<T: Serialize + Default + PartialEq>(&mut self, name: &str, value: &T) {
        if *value != T::default() {
            self.put(name, value);
        }
    }

    fn put(&mut self, name: &str, value: &impl Serialize) {
        self.0.insert(format!("{PREFIX}{name}"), json!(value).to_string());
    }

    fn view(&mut self) -> Result<Option<ViewDetails>, String> {
        let (query, record) = (self.0.remove(QUERY), self.0.remove(RECORD));
        if query.is_none() && record.is_none() {
            return Ok(None);
        }
        let record = serde_json::from_str(&record.unwrap_or_default())
            .map_err(|error| unreadable("the record of the materialized view", &error))?;
        let mut view = ViewDetails::new(&query.unwrap_or_default(), &record);
        self.read("next layout", &mut view.next_layout)?;
        self.read("renamed inputs", &mut view.renamed_inputs)?;
        self.read("replaces", &mut view.draft)?;
        self.read("external tables", &mut view.external_tables)?;
        Ok(Some(view))
    }

    fn kind(&mut self) -> Result<TableKind, String> {
        if let Some(view) = self.view()?.map(Arc::new) {
            let Some(target) = self.take::<SinkTarget>("sink")? else {
                return Ok(TableKind::Materialized(view));
            };
            let target = Arc::new(SinkTarget { input: input_of(&view), ..target });
            return Ok(TableKind::Sink { view, target });
        }
        let kinds = [
            self.take("mirror")?.map(TableKind::Mirror),
            self.take("catalog")?.map(TableKind::Catalog),
            self.take("output of")?.map(TableKind::ViewOutput),
        ];
        Ok(kinds.into_iter().flatten().next().unwrap_or_default())
    }
}

/// Returns why a part of a stored definition cannot be used.
pub fn unreadable(part: &str, cause: &impl std::fmt::Display) -> String {
    format!(
        "{part} is damaged or belongs to a newer release ({cause}); its rows are kept for that release"
    )
}

/// Returns the input of a sink, which only its query named.
fn input_of(sink: &ViewDetails) -> String {
    let from = sink.query.strip_prefix("SELECT * FROM ").unwrap_or(&sink.query);
    let input = sink.record.relations.iter().find(|name| identifier_sql(name) == from);
    input.cloned().unwrap_or_else(|| from.replace(['`', '"'], ""))
}

/// Parses the types of the columns that a deserialized sink has gained.
pub fn with_parsed_types(mut kind: TableKind) -> Result<TableKind, String> {
    if let TableKind::Sink { target, .. } = &mut kind {
        for column in &mut Arc::make_mut(target).added {
            let unknown = || unreadable("a column of the sink", &column.declared);
            column.data_type = type_from_text(&column.declared).ok_or_else(unknown)?;
        }
    }
    Ok(kind)
}

/// Moves the hidden options of a table into its fields.
///
/// # Errors
/// If one is unknown or cannot be read.
pub fn decode(table: &mut TableDefinition) -> Result<(), String> {
    let mut hidden = Hidden(table.options.extract_if(.., |key, _| is_hidden(key)).collect());
    if hidden.0.is_empty() {
        return Ok(());
    }
    let TableDefinition { constraints, attributes, .. } = table;
    hidden.read("enforced key", &mut constraints.is_key_enforced)?;
    hidden.read("append only", &mut constraints.is_append_only)?;
    hidden.read("defaults", &mut constraints.defaults)?;
    hidden.read("identities", &mut constraints.identities)?;
    hidden.read("checks", &mut constraints.checks)?;
    hidden.read("identifier key", &mut attributes.has_identifier_key)?;
    hidden.read("mutable", &mut attributes.is_mutable)?;
    hidden.read("indexes", &mut attributes.indexes)?;
    hidden.read("dropped columns", &mut attributes.dropped_columns)?;
    hidden.read("stored columns", &mut attributes.stored)?;
    hidden.read("pins", &mut attributes.pins)?;
    hidden.read("visible columns", &mut attributes.visible_columns)?;
    hidden.read("predecessor", &mut attributes.predecessor)?;
    hidden.read("declarations", &mut attributes.declarations)?;
    table.kind = with_parsed_types(hidden.kind()?)?;
    hidden.0.keys().next().map_or(Ok(()), |key| Err(unreadable("an attribute", key)))
}

/// Returns a table with its attributes and its kind as hidden options. Its constraints stay.
pub fn encode(table: &TableDefinition) -> TableDefinition {
    let (mut hidden, attributes) = (Hidden(table.options.clone()), &table.attributes);
    hidden.write("identifier key", &attributes.has_identifier_key);
    hidden.write("mutable", &attributes.is_mutable);
    hidden.write("indexes", &attributes.indexes);
    hidden.write("dropped columns", &attributes.dropped_columns);
    hidden.write("stored columns", &attributes.stored);
    hidden.write("pins", &attributes.pins);
    hidden.write("visible columns", &attributes.visible_columns);
    hidden.write("predecessor", &attributes.predecessor);
    if table.temporary || table.needs_declarations() {
        hidden.write("declarations", &attributes.declarations);
    }
    if let Some(view) = table.view() {
        hidden.0.insert(QUERY.to_owned(), view.query.clone());
        hidden.0.insert(RECORD.to_owned(), json!(view.record).to_string());
        hidden.write("next layout", &view.next_layout);
        hidden.write("renamed inputs", &view.renamed_inputs);
        hidden.write("replaces", &view.draft);
        hidden.write("external tables", &view.external_tables);
    }
    match &table.kind {
        TableKind::Plain
        | TableKind::Materialized(_)
        | TableKind::SinkOutput
        | TableKind::SequenceState => {}
        TableKind::Sink { target, .. } => {
            let mut target = json!(target);
            target.as_object_mut().map(|fields| fields.remove("input"));
            hidden.put("sink", &target);
        }
        TableKind::Mirror(mirror) => hidden.put("mirror", mirror),
        TableKind::Catalog(tables) => hidden.put("catalog", tables),
        TableKind::ViewOutput(view) => hidden.put("output of", view),
    }
    let (attributes, kind) = (Attributes::default(), TableKind::Plain);
    TableDefinition { options: hidden.0, attributes, kind, ..table.clone() }
}

/// Returns the table that is stored for an object, with any record as a hidden option.
pub fn with_record(table: &TableDefinition, record: Option<&ObjectRecord>) -> TableDefinition {
    let mut hidden = Hidden(table.options.clone());
    match record {
        Some(ObjectRecord::Source(source)) => hidden.put("source", source),
        Some(ObjectRecord::Sequence(sequence)) => hidden.put("sequence", sequence),
        Some(ObjectRecord::Enum(labels)) => hidden.put("enum", labels),
        None => {}
    }
    TableDefinition { options: hidden.0, ..table.clone() }
}

/// Returns the record that [`with_record`] has put among the options of a table, if there is one.
///
/// # Errors
/// If it cannot be read, or if there are other hidden options beside it.
pub fn record_in<'a>(
    options: impl IntoIterator<Item = (&'a String, &'a String)>,
) -> Result<Option<ObjectRecord>, String> {
    let options = options.into_iter().filter(|(key, _)| is_hidden(key));
    let mut hidden = Hidden(options.map(|(key, value)| (key.clone(), value.clone())).collect());
    let records = [
        hidden.take("source")?.map(ObjectRecord::Source),
        hidden.take("sequence")?.map(ObjectRecord::Sequence),
        hidden.take("enum")?.map(ObjectRecord::Enum),
    ];
    match (records.into_iter().flatten().next(), hidden.0.keys().next()) {
        (Some(_), Some(key)) => Err(unreadable("an attribute", key)),
        (record, _) => Ok(record),
    }
}

/// Like [`encode`], and also makes the constraints hidden options.
pub fn encode_all(table: &TableDefinition) -> TableDefinition {
    let mut table = encode(table);
    let Constraints { is_key_enforced, is_append_only, defaults, identities, checks } =
        std::mem::take(&mut table.constraints);
    let mut hidden = Hidden(table.options);
    hidden.write("enforced key", &is_key_enforced);
    hidden.write("append only", &is_append_only);
    hidden.write("defaults", &defaults);
    hidden.write("identities", &identities);
    hidden.write("checks", &checks);
    TableDefinition { options: hidden.0, ..table }
}

/// Returns whether a table counts as the output of a sink in a job's definitions before version 9.
pub fn looks_like_sink_output(table: &TableDefinition) -> bool {
    table.name.starts_with(SINK_OUTPUT) && table.kind == TableKind::Plain
}

/// Marks the output of a sink among the definitions that release 0.3 has stored for its job.
pub fn mark_sink_output(definitions: &mut Catalog) {
    let found = definitions.tables().filter(|table| looks_like_sink_output(table));
    let outputs: Vec<_> = found.filter(|table| table.managed().is_none()).cloned().collect();
    for output in outputs {
        let output = TableDefinition { kind: TableKind::SinkOutput, ..(*output).clone() };
        definitions.put_table(output);
    }
}
