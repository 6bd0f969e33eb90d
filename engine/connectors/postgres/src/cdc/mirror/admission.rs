//! Decides whether a table can be mirrored and with which shape, and subscribes to it.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Schema};
use rainstorm_core::Result;
use rainstorm_core::connector::upstream::{Listed, RemoteName, Shape, Subscription};

use super::catalog::{BEGIN_SNAPSHOT, Catalog, Definition};
use super::stored::State;
use super::writers::Writers;
use super::{Source, lock};
use crate::catalog::RemoteColumn;
use crate::cdc::fingerprint::{Guard, Mirrored};
use crate::cdc::published::TREE;
use crate::error::{of_client, permanent, transient};
use crate::types::infer;

/// The tables of schema `$1`. It returns no row if the schema does not exist.
const TABLES: &str = "SELECT ARRAY(SELECT c.oid FROM pg_class c WHERE c.relnamespace = n.oid \
    AND c.relkind IN ('r', 'p') AND NOT c.relispartition ORDER BY c.relname) \
    FROM pg_namespace n WHERE n.nspname = $1::text";
/// Follows [`TREE`]. Explains why the user cannot read the table or its log, or publish it if `$2`. `$3`
/// says whether it has a key, and `$4` is its name. The second column estimates its rows.
const OBSTRUCTION: &str = "SELECT coalesce(
    (SELECT format('%s is unlogged, temporary or foreign, so it has no log; use an ordinary table, \
        as by ALTER TABLE %1$s SET LOGGED', oid::regclass) FROM parts
        WHERE relkind <> 'p' AND (relkind <> 'r' OR relpersistence <> 'p') LIMIT 1),
    (SELECT format('partition %s of %s has no usable replica identity; run ALTER TABLE %1$s REPLICA \
        IDENTITY FULL', oid::regclass, $4::text) FROM parts WHERE oid <> c.oid AND relkind = 'r'
        AND relreplident <> 'f' AND NOT ($3 AND relreplident = 'd') LIMIT 1),
    CASE WHEN NOT has_schema_privilege(c.relnamespace, 'USAGE') THEN format(
        'the user cannot read %s; run GRANT USAGE ON SCHEMA %s TO %I',
        $4, c.relnamespace::regnamespace, current_user)
    WHEN NOT has_table_privilege(c.oid, 'SELECT') THEN format(
        'the user cannot read %s; run GRANT SELECT ON %1$s TO %I', $4, current_user)
    WHEN row_security_active(c.oid) THEN format('row security hides rows of %s from the user; run \
        ALTER ROLE %I BYPASSRLS', $4, current_user)
    WHEN $2 AND NOT pg_has_role(c.relowner, 'USAGE') THEN format('only its owner can publish %s; \
        connect as a member of role %s, or name an existing publication in \
        ''debezium.publication.name''', $4, c.relowner::regrole) END),
    (SELECT sum(r.reltuples::float8) FROM parts p JOIN pg_class r USING (oid)
        WHERE p.relkind = 'r' AND r.reltuples >= 0)
    FROM pg_class c WHERE c.oid = $1";

/// A table that can be mirrored.
struct Admitted {
    shape: Shape,
    /// The oid and the modifier of each column's type.
    types: Vec<(u32, i32)>,
    estimated_rows: Option<u64>,
}

/// Returns the field of a column that is not in the key.
pub(super) fn field(column: &RemoteColumn, kept: &Schema) -> Field {
    let kept = kept.fields().find(&column.name).map(|(_, field)| field.data_type());
    let data_type = match (column.delimiter.as_deref(), column.dimensions) {
        (None, _) => infer(column.scalar_type, false, kept),
        (Some(","), ..=1) => infer(column.scalar_type, true, kept),
        (Some(_), _) => DataType::Utf8View,
    };
    Field::new(&column.name, data_type, true)
}

/// Returns the shape of a table with these columns, which are not generated, or else why it has none.
fn shape(table: &Definition, columns: &[RemoteColumn], kept: &Schema) -> Result<Shape, String> {
    let name = &table.quoted;
    if !["r", "p"].contains(&table.kind.as_str()) {
        return Err(format!(
            "{name} is not a table, so it has no changes; read it with connector 'jdbc'"
        ));
    }
    if table.is_partition {
        return Err(format!("{name} is a partition; mirror the table that it belongs to"));
    }
    if columns.is_empty() {
        return Err(format!("{name} has no column that is in the log; add a column"));
    }
    let mut fields: Vec<_> = columns.iter().map(|column| field(column, kept)).collect();
    let index = |(name, _): &(String, String)| {
        let index = fields.iter().position(|field| field.name() == name)?;
        let data_type = fields[index].data_type();
        (!data_type.is_floating() && !data_type.is_nested()).then_some(index)
    };
    let key: Vec<_> = table.key.iter().map(index).collect::<Option<_>>().unwrap_or_default();
    let lack = match table.identity.as_str() {
        "f" => None,
        "n" => Some("REPLICA IDENTITY NOTHING"),
        "i" if table.kind == "p" => Some("partitions and REPLICA IDENTITY USING INDEX"),
        _ if table.key.is_empty() => Some("no primary key, or a deferrable one"),
        _ if key.is_empty() => Some("a float, an array or a generated column in its key"),
        _ => None,
    };
    if let Some(lack) = lack {
        return Err(format!("{name} has {lack}; run ALTER TABLE {name} REPLICA IDENTITY FULL"));
    }
    for index in &key {
        let field = &mut fields[*index];
        field.set_nullable(false);
        // TIME has only milliseconds, so two keys could become equal.
        let has_more_digits = !(0..=3).contains(&columns[*index].scalar_type.1);
        if matches!(field.data_type(), DataType::Time32(_)) && has_more_digits {
            field.set_data_type(DataType::Utf8View);
        }
    }
    Ok(Shape { columns: Arc::new(Schema::new(fields)), key })
}

/// Finds a table by its exact name, or else by that in lower case.
async fn resolve(catalog: &Catalog, name: &RemoteName) -> Result<(u32, Definition)> {
    let lower = RemoteName { schema: name.schema.to_lowercase(), table: name.table.to_lowercase() };
    for candidate in [name, &lower] {
        if let Some(oid) = catalog.find(candidate).await?
            && let Some(table) = catalog.definition(oid).await?
        {
            return Ok((oid, table));
        }
    }
    Err(permanent(format!("there is no table {name}; create it, or correct its name")))
}

impl Source {
    /// Describes a table, or else says why it cannot be mirrored.
    async fn admit(
        &self,
        catalog: &Catalog,
        oid: u32,
        table: &Definition,
        kept: &Schema,
    ) -> Result<Result<Admitted, String>> {
        let mut columns = RemoteColumn::all(catalog, oid).await?;
        columns.retain(|column| !column.is_generated);
        let shape = match shape(table, &columns, kept) {
            Ok(shape) => shape,
            Err(reason) => return Ok(Err(reason)),
        };
        let (is_own, is_keyed) = (self.publication.is_own, !shape.key.is_empty());
        let statement = format!("{TREE} {OBSTRUCTION}");
        let row = catalog.query_opt(&statement, &[&oid, &is_own, &is_keyed, &table.quoted]).await;
        let row = row.map_err(of_client)?.ok_or_else(|| transient("a table has been dropped"))?;
        let reason = match row.get::<_, Option<String>>(0) {
            None if is_own => {
                let harm = catalog.query_opt(&catalog.statements.harm, &[&oid]).await;
                harm.map_err(of_client)?.map(|row| row.get(0))
            }
            None => self.publication.lack(catalog, oid, &table.quoted).await?,
            reason => reason,
        };
        let types = columns.iter().map(|column| column.type_id).collect();
        let estimated_rows = row.get::<_, Option<f64>>(1).map(|rows| rows as u64);
        Ok(reason.map_or(Ok(Admitted { shape, types, estimated_rows }), Err))
    }

    /// Describes these tables, or else all of the default schema.
    pub(super) async fn list(
        &self,
        catalog: &Catalog,
        names: Option<&[RemoteName]>,
    ) -> Result<Vec<Listed>> {
        let mut tables = Vec::new();
        for name in names.unwrap_or_default() {
            tables.push(resolve(catalog, name).await?);
        }
        if names.is_none() {
            let schema = &self.schema;
            let row = catalog.query_opt(TABLES, &[schema]).await.map_err(of_client)?;
            let missing =
                || permanent(format!("there is no schema {schema}; correct 'schema-name'"));
            for oid in row.ok_or_else(missing)?.get::<_, Vec<u32>>(0) {
                tables.extend(catalog.definition(oid).await?.map(|table| (oid, table)));
            }
        }
        let mut listed = Vec::new();
        for (oid, table) in tables {
            let admitted = self.admit(catalog, oid, &table, &Schema::empty()).await?;
            listed.push(Listed { name: table.name, shape: admitted.map(|it| it.shape) });
        }
        Ok(listed)
    }

    /// Publishes a table, and describes it once the log has all of its later changes.
    pub(super) async fn subscribe(
        &self,
        catalog: &Catalog,
        name: &RemoteName,
        kept: &Schema,
    ) -> Result<Subscription> {
        let (oid, table) = resolve(catalog, name).await?;
        self.admit(catalog, oid, &table, kept).await?.map_err(permanent)?;
        lock(&self.subscribed).insert((table.name.clone(), oid));
        let is_added = self.publication.add(catalog, oid, &table.quoted).await?;
        // The log lacks what these have written before the table was published.
        Writers::OfTable(oid).wait(&self.server, catalog).await?;
        self.publication.clear_caches(catalog).await?;
        catalog.run(BEGIN_SNAPSHOT).await?;
        let described = self.describe(catalog, oid, &table.name, kept).await;
        catalog.run("ROLLBACK").await?;
        if described.is_err() && is_added {
            self.publication.remove(catalog, oid).await?;
        }
        let subscription = described?;
        // Every copy must see the transactions that the log will skip.
        Writers::Committing(oid).wait(&self.server, catalog).await?;
        Ok(subscription)
    }

    /// Returns the subscription to a published table, as the current snapshot has it.
    async fn describe(
        &self,
        catalog: &Catalog,
        oid: u32,
        name: &RemoteName,
        kept: &Schema,
    ) -> Result<Subscription> {
        let changed = || transient(format!("{name} was replaced while it was published"));
        let table = catalog.definition(oid).await?.filter(|table| table.name == *name);
        let table = table.ok_or_else(changed)?;
        // A transaction that had other columns was committed before the snapshot.
        let (from, _) = catalog.log_ends().await?;
        let Admitted { shape, types, estimated_rows } =
            self.admit(catalog, oid, &table, kept).await?.map_err(permanent)?;
        let mirrored = Mirrored {
            oid,
            name: &table.quoted,
            kind: &table.kind,
            shape: &shape,
            publication: &self.publication.name,
            has_own_publication: self.publication.is_own,
            accepted: None,
        };
        let mut guard = Guard::of_mirrored(&self.server, catalog, &catalog.statements, &mirrored);
        guard.check(from).await?;
        let state = State {
            oid,
            name: table.quoted,
            kind: table.kind,
            identity: table.identity,
            constraint: table.constraint,
            from: from.0,
            is_followed: false,
            types,
            generated: table.generated,
            added: BTreeMap::new(),
            last_number: Some(table.last_number),
            digest: catalog.digests(&[oid], &self.publication).await?.remove(&oid),
            fingerprint: guard.accepted().get(&oid).cloned().ok_or_else(changed)?,
        };
        let (name, state) = (table.name, state.encode());
        Ok(Subscription { name, shape, estimated_rows, ignores_new_columns: false, state })
    }
}
