//! The declaration of the connector.

use std::time::Duration;

use arrow::datatypes::DataType;
use async_trait::async_trait;
use datafusion::logical_expr::Expr;
use futures::FutureExt as _;
use rainstorm_core::Result;
use rainstorm_core::connector::capability::{
    Delivery, Extensions, OptionRoles, ReadEffects, TargetFacts, Verification,
};
use rainstorm_core::connector::inference::{ColumnLookup, TableCatalog, TableVersion};
use rainstorm_core::connector::{
    Capabilities, Connector, ConnectorContext, SinkMode, SinkRef, SourceMode, SourceRef,
    TableOptions,
};
use rainstorm_core::graph::{SinkSpec, SourceSpec};
use rainstorm_core::option::{OptionError, OptionResult, OptionSpec, Options};
use rainstorm_formats::is_comparison;

use crate::catalog::{Patience, TableHandle};
use crate::columns::widened;
use crate::options::{
    AS_OF, BRANCH, CATALOG_OPTIONS, CATALOG_TYPE, DATABASE, DEFAULT_DATABASE, MAINTENANCE,
    MONITOR_INTERVAL, NAME, OPTIONS, PREFIX, REPLACE_ROWS, SNAPSHOT_ID, STREAMING, TABLE, TAG,
    TAGS_UPSERTS, URI, Values, WAREHOUSE,
};
use crate::spec::schema::index_of;
use crate::{listing, options, sink, source};

/// The connector `iceberg`.
#[derive(Debug)]
pub struct Iceberg;

inventory::submit!(ColumnLookup {
    connectors: &[NAME],
    applies: |_| true,
    infer: |options, context| async move { listing::describe(&options, &context).await }.boxed(),
});

impl Connector for Iceberg {
    fn name(&self) -> &'static str {
        NAME
    }

    fn options(&self) -> &'static [OptionSpec] {
        &OPTIONS
    }

    fn refusal(&self, key: &str, _options: &Values) -> Option<OptionError> {
        let instead = match key {
            "write-parallelism" => "use 'sink.parallelism'",
            "overwrite-enabled" => "'sink.replace-rows' replaces all rows",
            "start-tag"
            | "start-snapshot-timestamp"
            | "starting-strategy"
            | "end-tag"
            | "end-snapshot-id" => {
                "a stream begins with all rows or after 'start-snapshot-id', and does not end"
            }
            _ => return None,
        };
        Some(OptionError::about(key, format_args!("is not supported: {instead}")))
    }

    fn describe(&self, table: &TableOptions) -> OptionResult<Capabilities> {
        let bounded = Capabilities::of_source(self, table)?.bounded;
        let only_inserts = bounded || options::is_append_only(&Options::new(&table.options))?;
        let source = if only_inserts { SourceMode::Insert } else { SourceMode::Changelog };
        Ok(Capabilities { source: Some(source), sink: Some(SinkMode::Upsert), bounded })
    }

    fn source(&self, spec: &SourceSpec, context: &ConnectorContext) -> OptionResult<SourceRef> {
        source::create(spec, context)
    }

    fn sink(&self, spec: &SinkSpec, context: &ConnectorContext) -> OptionResult<SinkRef> {
        sink::create(spec, context)
    }

    fn overlap(&self, one: &Values, other: &Values) -> bool {
        let place = |values: &Values| {
            let address = [URI, WAREHOUSE, PREFIX, TABLE].map(|option| {
                let value = values.get(option.key).map(String::as_str).or(option.default);
                value.map(|value| value.trim_end_matches('/').to_owned())
            });
            (address, options::database(&Options::new(values)).to_owned())
        };
        place(one) == place(other)
    }

    fn identifies_data(&self, key: &str) -> bool {
        let options = [WAREHOUSE, DATABASE, TABLE, BRANCH, TAG, SNAPSHOT_ID, AS_OF, STREAMING];
        options.iter().chain(&[PREFIX, DEFAULT_DATABASE]).any(|option| option.matches(key))
    }

    fn enforces(&self, table: &TableOptions, filter: &Expr) -> bool {
        // A stream needs all its rows to advance the watermark.
        Options::new(&table.options).boolean(&STREAMING).is_ok_and(|is_stream| !is_stream)
            && !filter.column_refs().is_empty()
            && is_comparison(filter, &table.table_schema)
    }

    fn prefers_batch_mode(&self) -> bool {
        true
    }

    fn extensions(&self) -> Extensions<'_> {
        Extensions {
            option_roles: self,
            read_effects: self,
            delivery: self,
            catalog: Some(self),
            verification: Some(self),
            ..Extensions::default()
        }
    }
}

impl OptionRoles for Iceberg {
    fn directory_option(&self, options: &Values) -> Option<&'static str> {
        // The warehouse of a REST catalog is a name.
        let kind = options.get(CATALOG_TYPE.key);
        let is_rest =
            kind.map_or(options.contains_key(URI.key), |it| it.trim().eq_ignore_ascii_case("rest"));
        (!is_rest).then_some(WAREHOUSE.key)
    }

    fn is_for_connection(&self, key: &str) -> bool {
        // The last two do not affect the rows either, so a sink continues when they change.
        ![WAREHOUSE.key, CATALOG_TYPE.key, PREFIX.key, DEFAULT_DATABASE.key].contains(&key)
            && CATALOG_OPTIONS
                .iter()
                .chain(&[MAINTENANCE, TAGS_UPSERTS])
                .any(|option| option.matches(key))
    }
}

impl ReadEffects for Iceberg {
    fn retains_for_readers(&self) -> bool {
        true
    }
}

impl Delivery for Iceberg {
    fn commit_interval(&self, values: &Values) -> Option<Duration> {
        options::commit_interval(values).ok()
    }
}

#[async_trait]
impl Verification for Iceberg {
    fn system(&self) -> &'static str {
        "Iceberg"
    }

    fn compared_type(&self, declared: &DataType) -> DataType {
        widened(declared)
    }

    fn may_share_rows(&self, one: &Values, other: &Values) -> bool {
        one.get(TABLE.key) == other.get(TABLE.key)
    }

    async fn inspect(
        &self,
        table: &TableOptions,
        context: &ConnectorContext,
    ) -> Result<TargetFacts> {
        let handle = TableHandle::new(&table.table, &table.options, context)?;
        let stored =
            handle.load_with(Patience::Short).await.map_err(|error| handle.named(&error))?;
        let fields = &stored.metadata.schema().fields;
        let declared = table.table_schema.fields().iter();
        let written: Vec<_> = declared.filter_map(|field| index_of(fields, field.name())).collect();
        let other = (0..fields.len()).find(|index| !written.contains(index));
        Ok(TargetFacts {
            ids: vec![stored.metadata.table_uuid.clone()],
            other_column: other.map(|index| fields[index].name.clone()),
            ..TargetFacts::default()
        })
    }
}

#[async_trait]
impl TableCatalog for Iceberg {
    fn check(&self, values: &Values) -> OptionResult<()> {
        options::check_catalog(values)
    }

    fn has_address(&self, options: &Values) -> bool {
        options.contains_key(URI.key) || options.contains_key(WAREHOUSE.key)
    }

    fn version_option(&self, version: TableVersion) -> (&'static str, String) {
        match version {
            TableVersion::Time(ms) => (AS_OF.key, ms.to_string()),
            TableVersion::Id(id) => (SNAPSHOT_ID.key, id),
            TableVersion::Tag(tag) => (TAG.key, tag),
        }
    }

    fn follow(&self, values: &mut Values, interval: Duration) {
        if !options::is_pinned(values) {
            values.entry(STREAMING.key.to_owned()).or_insert_with(|| "true".to_owned());
            let interval = format!("{} ms", interval.as_millis());
            values.entry(MONITOR_INTERVAL.key.to_owned()).or_insert(interval);
        }
    }

    fn replace_rows(&self, options: &mut Values) {
        options.insert(REPLACE_ROWS.key.to_owned(), "true".to_owned());
    }

    async fn list(
        &self,
        options: &Values,
        database: Option<&str>,
        context: &ConnectorContext,
    ) -> Result<Vec<String>> {
        match database {
            Some(database) => listing::tables(options, database, context).await,
            None => listing::namespaces(options, context).await,
        }
    }

    async fn create(&self, table: &TableOptions, context: &ConnectorContext) -> Result<bool> {
        listing::create(table, context).await
    }
}
