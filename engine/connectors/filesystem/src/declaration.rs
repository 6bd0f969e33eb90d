//! The declaration of the `filesystem` connector.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use arrow::array::ArrayRef;
use datafusion::logical_expr::Expr;
use rainstorm_core::connector::capability::{Extensions, FileExport, OptionRoles};
use rainstorm_core::connector::files::{DEFAULT_CONNECTOR, ExportSpec};
use rainstorm_core::connector::lookup::{LookupSource, ReloadedTable};
use rainstorm_core::connector::timeline::ManagedScan;
use rainstorm_core::connector::{
    Capabilities, Connector, ConnectorContext, FormatSlot, SinkMode, SinkRef, Source, SourceMode,
    SourceRef, TableOptions,
};
use rainstorm_core::format::message::MessageFormat;
use rainstorm_core::format::message_format;
use rainstorm_core::graph::{ScanRequest, SinkSpec, SinkTarget, SourceSpec, TargetRead};
use rainstorm_core::option::{MetadataColumn, OptionError, OptionResult, OptionSpec, Options};
use rainstorm_core::storage::{CLOUD_OPTIONS, s3};
use rainstorm_table::file_format::FileFormat;
use rainstorm_table::maintenance::Settings;
use rainstorm_table::partition::commit::{PREFIXES, PartitionCommit};
use rainstorm_table::specs::{ADDED_COLUMNS, ALLOW_EMPTY, LOOKUP_TTL, SPECS, TEXT_OPTIONS};

use super::source::file_metadata;
use super::source::sequence::FileSequence;
use super::{FilesystemSink, FilesystemSource};
use crate::relations;
use crate::upserts::{Upserts, lines_of};

type Values = BTreeMap<String, String>;

/// The `filesystem` connector.
#[derive(Debug)]
pub(crate) struct Filesystem;

impl Connector for Filesystem {
    fn name(&self) -> &'static str {
        DEFAULT_CONNECTOR
    }

    fn options(&self) -> &'static [OptionSpec] {
        static ALL: LazyLock<Vec<OptionSpec>> =
            LazyLock::new(|| [SPECS, TEXT_OPTIONS, &[LOOKUP_TTL], CLOUD_OPTIONS].concat());
        &ALL
    }

    fn formats(&self) -> &'static [FormatSlot] {
        &[FormatSlot { option: "format", prefix: "" }]
    }

    fn affects_rows(&self, key: &str, _options: &Values) -> bool {
        !["csv.write-header", "auto-compaction", "retention", "added-columns"].contains(&key)
            && key != ALLOW_EMPTY.key
            && s3::Service::of_option(key).is_none()
            && !["compaction.", "inference.", "lookup."]
                .iter()
                .any(|prefix| key.starts_with(prefix))
    }

    fn refusal(&self, key: &str, options: &Values) -> Option<OptionError> {
        let is_about_commits = PREFIXES.iter().any(|prefix| key.starts_with(prefix));
        PartitionCommit::parse(&Options::new(options)).err().filter(|_| is_about_commits)
    }

    fn describe(&self, table: &TableOptions) -> OptionResult<Capabilities> {
        let spec = table.source_spec(self.name());
        if let Some(lines) = lines_of(&spec) {
            let source = FilesystemSource::from_spec(&lines, &ConnectorContext::for_planning())?;
            let bounded = source.bounded();
            return Ok(Capabilities { source: Some(SourceMode::Upsert), sink: None, bounded });
        }
        Options::new(&table.options).check(&LOOKUP_TTL)?;
        let source = FilesystemSource::from_spec(&spec, &ConnectorContext::for_planning())?;
        source.check_decoder(&table.partition_by)?;
        let name = |index: &usize| table.table_schema.field(*index).name().as_str();
        Settings::check(&table.options, &table.partition_by.iter().map(name).collect::<Vec<_>>())?;
        let (source_mode, sink_mode) = if source.has_changes() {
            (SourceMode::Changelog, SinkMode::Changelog)
        } else {
            (SourceMode::Insert, SinkMode::Insert)
        };
        Ok(Capabilities {
            source: Some(source_mode),
            sink: Some(sink_mode),
            bounded: source.bounded(),
        })
    }

    fn metadata(&self, options: &Values) -> Vec<MetadataColumn> {
        let format = options.get("format").and_then(|name| FileFormat::named(name).ok());
        let of_format = format.and_then(FileFormat::messages).map(MessageFormat::metadata);
        file_metadata::columns().into_iter().chain(of_format.unwrap_or_default()).collect()
    }

    fn source(&self, spec: &SourceSpec, context: &ConnectorContext) -> OptionResult<SourceRef> {
        let spec = &mut spec.clone();
        let mut pinned = None;
        if let Some(relations) = relations::if_marked(&spec.options)? {
            if let Some(source) = relations.source(spec, context)? {
                return Ok(source);
            }
            pinned = relations.pin_files(spec, context)?;
        }
        let lines = lines_of(spec);
        let files = FilesystemSource::from_spec(lines.as_ref().unwrap_or(&*spec), context)?;
        let files = Arc::new(files.pinned_to(pinned));
        let is_ordered = files.has_changes() || lines.is_some() || spec.request().feeds_lookups;
        // A pipe is one split already.
        let source: SourceRef =
            if is_ordered && !files.waits() { Arc::new(FileSequence::new(files)) } else { files };
        Ok(match lines {
            Some(_) => Arc::new(Upserts { lines: source, schema: Arc::clone(&spec.schema) }),
            None => source,
        })
    }

    fn answers_lookups(&self, options: &Values) -> bool {
        options.contains_key(LOOKUP_TTL.key)
    }

    fn lookup(
        &self,
        spec: &SourceSpec,
        _keys: &[usize],
        context: &ConnectorContext,
    ) -> OptionResult<Box<dyn LookupSource>> {
        let mut spec = spec.clone();
        if let Some(mark) = ManagedScan::of(&spec.options)? {
            // Each reload lists the files again.
            ManagedScan { files: None, ..mark }.add_to(&mut spec.options);
        }
        let (options, source) = (Options::new(&spec.options), self.source(&spec, context)?);
        if !source.bounded() || super::is_read_once(&spec.options) {
            return Err(options
                .error(&LOOKUP_TTL, "needs files that can be read again and are not followed"));
        }
        let interval = options.duration(&LOOKUP_TTL)?.unwrap_or_default();
        Ok(Box::new(ReloadedTable::new(source, Arc::clone(&context.clock), interval)))
    }

    fn sink(&self, spec: &SinkSpec, context: &ConnectorContext) -> OptionResult<SinkRef> {
        if let SinkTarget::Connector { options, .. } = &spec.target
            && let Some(relations) = relations::if_marked(options)?
            && let Some(sink) = relations.sink(spec, context)
        {
            return Ok(sink);
        }
        Ok(Arc::new(FilesystemSink::new(spec, context)?))
    }

    fn enforces(&self, table: &TableOptions, filter: &Expr) -> bool {
        ScanRequest::of(&table.options).upsert_kind_column.is_none()
            && super::enforces(table, filter)
    }

    fn overlap(&self, one: &Values, other: &Values) -> bool {
        super::overlap(one, other)
    }

    fn supplies_positions(&self) -> bool {
        true
    }

    fn prefers_batch_mode(&self) -> bool {
        true
    }

    fn is_read_once(&self, options: &Values) -> bool {
        super::is_read_once(options)
    }

    fn own_formats(&self) -> &'static [&'static str] {
        &["parquet"]
    }

    /// The files of one writer have an order, which changes need, also after a rescaling.
    fn has_one_writer(&self, options: &Values) -> bool {
        let name = options.get("format").map_or("", String::as_str);
        message_format("format", name).is_ok_and(MessageFormat::has_changes)
    }

    fn can_overwrite(&self) -> bool {
        true
    }

    fn partition_folder(&self, column: &str, values: &ArrayRef) -> rainstorm_core::Result<String> {
        super::partition_folder(column, values)
    }

    fn target_read(&self, source: &Values, target: &Values, is_batch: bool) -> TargetRead {
        rainstorm_table::commit::overwrite::target_read(source, target, is_batch)
    }

    fn has_files(&self) -> bool {
        true
    }

    fn can_infer_columns(&self) -> bool {
        true
    }

    fn can_maintain(&self) -> bool {
        true
    }

    fn added_columns_option(&self) -> Option<&'static str> {
        Some(ADDED_COLUMNS.key)
    }

    fn awaits_watermark(&self, options: &Values) -> bool {
        super::awaits_watermark(options)
    }

    fn extensions(&self) -> Extensions<'_> {
        Extensions { option_roles: self, export: Some(self), ..Extensions::default() }
    }
}

impl OptionRoles for Filesystem {
    /// `retention` is not among them, because it removes rows from views too.
    fn is_for_writers(&self, key: &str) -> bool {
        ["csv.write-header", "auto-compaction"].contains(&key)
            || ["compaction.", "sink."].iter().any(|prefix| key.starts_with(prefix))
    }
}

impl FileExport for Filesystem {
    fn check_export(&self, file: &ExportSpec) -> rainstorm_core::Result<()> {
        super::export::parse(file).map(drop)
    }
}
