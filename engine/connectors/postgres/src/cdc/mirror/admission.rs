//! Decides whether a table can be mirrored and with which shape, and subscribes to it.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Schema};
use rainstorm_core::Result;
use rainstorm_core::connector::upstream::{
    ColumnDetails, Listed, RemoteName, Selection, Shape, Subscription,
};
use tokio_postgres::types::Type;

use super::catalog::{BEGIN_SNAPSHOT, Catalog, Definition};
use super::columns::{Choices, MirroredColumn};
use super::stored::{State, TABLE_OID};
use super::writers::Writers;
use super::{Source, lock};
use crate::cdc::fingerprint::{Guard, Mirrored};
use crate::cdc::published::TREE;
use crate::connection::replication::Lsn;
use crate::error::{of_client, permanent, transient};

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
    WHEN NOT has_any_column_privilege(c.oid, 'SELECT') THEN format(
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
    columns: Vec<MirroredColumn>,
    /// The table, followed by those that inherit from it.
    members: Vec<Definition>,
    estimated_rows: Option<u64>,
}

/// Returns the columns by which the log identifies the rows of a table, or else why it does not.
fn key_of(table: &Definition, columns: &[MirroredColumn]) -> Result<Vec<usize>, String> {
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
    let index = |(name, _): &(String, String)| {
        let index = columns.iter().position(|column| column.field.name() == name)?;
        let data_type = columns[index].field.data_type();
        let is_interval = matches!(data_type, DataType::Interval(_));
        (!data_type.is_floating() && !data_type.is_nested() && !is_interval).then_some(index)
    };
    let key: Vec<_> = table.key.iter().map(index).collect::<Option<_>>().unwrap_or_default();
    let lack = match table.identity.as_str() {
        "f" => return Ok(key),
        "n" => "REPLICA IDENTITY NOTHING",
        "i" if table.kind == "p" => "partitions and REPLICA IDENTITY USING INDEX",
        _ if table.key.is_empty() => "no primary key, or a deferrable one",
        _ if key.is_empty() => "a float, an array or a column that is left out in its key",
        _ => return Ok(key),
    };
    Err(format!("{name} has {lack}; run ALTER TABLE {name} REPLICA IDENTITY FULL"))
}

/// Returns the shape of a table together with those that inherit from it, or else why it has none.
fn shape(members: &[Definition], columns: &[MirroredColumn]) -> Result<Shape, String> {
    let mut key = key_of(&members[0], columns)?;
    let mut have_same_key = true;
    for heir in &members[1..] {
        have_same_key &= key_of(heir, columns).map_err(|reason| of_heir(&reason))? == key;
    }
    if !have_same_key {
        if let Some(Definition { quoted: name, .. }) =
            members.iter().find(|table| table.identity != "f")
        {
            let remedy =
                format!("they have different keys; run ALTER TABLE {name} REPLICA IDENTITY FULL");
            return Err(of_heir(&remedy));
        }
        key.clear();
    }
    let mut fields: Vec<_> = columns.iter().map(|column| column.field.clone()).collect();
    // A key is unique only within each of the tables.
    let needs_oid = members.len() > 1 && !key.is_empty();
    if needs_oid {
        key.push(fields.len());
        fields.push(Field::new(TABLE_OID, DataType::Int64, false));
    }
    for index in &key {
        fields[*index].set_nullable(false);
    }
    let mut shape = Shape::new(Arc::new(Schema::new(fields)), key);
    shape.describe(TABLE_OID, ColumnDetails { is_hidden: needs_oid, ..ColumnDetails::default() });
    for column in columns {
        shape.describe(column.field.name(), column.details.clone());
    }
    shape.left_out.clone_from(&members[0].reasons);
    Ok(shape)
}

fn of_heir(reason: &str) -> String {
    format!("other tables inherit from it, and {reason}")
}

/// Finds a table by its exact name, or else by that in lower case.
async fn resolve(catalog: &Catalog, name: &RemoteName) -> Result<Definition> {
    let lower = RemoteName { schema: name.schema.to_lowercase(), table: name.table.to_lowercase() };
    for candidate in [name, &lower] {
        if let Some(oid) = catalog.find(candidate).await?
            && let Some(table) = catalog.definition(oid).await?
        {
            return Ok(table);
        }
    }
    Err(permanent(format!("there is no table {name}; create it, or correct its name")))
}

impl Source {
    /// Describes a table, or else says why it cannot be mirrored.
    async fn admit(
        &self,
        catalog: &Catalog,
        table: Definition,
        choices: &Choices<'_>,
    ) -> Result<Result<Admitted, String>> {
        let table = self.selected(catalog, table, choices.selection).await?;
        let columns = match choices.columns(catalog, &table).await? {
            Ok(columns) => columns,
            Err(reason) => return Ok(Err(reason)),
        };
        let mut members = vec![table];
        for oid in members[0].descendants.clone() {
            members.push(catalog.definition(oid).await?.ok_or_else(dropped)?);
        }
        let shape = match shape(&members, &columns) {
            Ok(shape) => shape,
            Err(reason) => return Ok(Err(reason)),
        };
        let mut estimated_rows = None;
        for (index, member) in members.iter().enumerate() {
            match self.estimate(catalog, member, !shape.key.is_empty(), members.len() == 1).await? {
                Ok(None) => {}
                Ok(Some(rows)) => *estimated_rows.get_or_insert(0) += rows,
                Err(reason) => return Ok(Err(if index == 0 { reason } else { of_heir(&reason) })),
            }
        }
        Ok(Ok(Admitted { shape, columns, members, estimated_rows }))
    }

    /// Returns the server's estimate of a table's rows, or else why the table cannot be published and read.
    async fn estimate(
        &self,
        catalog: &Catalog,
        table: &Definition,
        is_keyed: bool,
        is_alone: bool,
    ) -> Result<Result<Option<u64>, String>> {
        let (oid, is_own) = (table.oid, self.publication.is_own);
        let statement = format!("{TREE} {OBSTRUCTION}");
        let row = catalog.query_opt(&statement, &[&oid, &is_own, &is_keyed, &table.quoted]).await;
        let row = row.map_err(of_client)?.ok_or_else(dropped)?;
        let reason = match row.get::<_, Option<String>>(0) {
            None if is_own => {
                let harm = catalog.query_opt(&catalog.statements.harm, &[&oid]).await;
                harm.map_err(of_client)?.map(|row| row.get(0))
            }
            None => self.publication.lack(catalog, oid, &table.quoted, is_alone).await?,
            reason => reason,
        };
        Ok(reason.map_or(Ok(row.get::<_, Option<f64>>(1).map(|rows| rows as u64)), Err))
    }

    /// Describes these tables, or else all of the default schema.
    pub(super) async fn list(
        &self,
        catalog: &Catalog,
        names: Option<&[(RemoteName, Selection)]>,
    ) -> Result<Vec<Listed>> {
        let (mut tables, everything) = (Vec::new(), Selection::default());
        for (name, selection) in names.unwrap_or_default() {
            tables.push((resolve(catalog, name).await?, selection));
        }
        if names.is_none() {
            let schema = &self.schema;
            let row = catalog.query_opt(TABLES, &[schema]).await.map_err(of_client)?;
            let missing =
                || permanent(format!("there is no schema {schema}; correct 'schema-name'"));
            for oid in row.ok_or_else(missing)?.get::<_, Vec<u32>>(0) {
                tables.extend(catalog.definition(oid).await?.map(|table| (table, &everything)));
            }
        }
        let mut listed = Vec::new();
        for (table, selection) in tables {
            let (name, columns) = (table.name.clone(), table.columns.clone());
            let choices =
                Choices { is_native: self.has_native_types, selection, kept: &Schema::empty() };
            let admitted = self.admit(catalog, table, &choices).await?;
            listed.push(Listed { name, shape: admitted.map(|admitted| admitted.shape), columns });
        }
        Ok(listed)
    }

    /// Publishes a table, and describes it once the log has all of its later changes.
    pub(super) async fn subscribe(
        &self,
        catalog: &Catalog,
        name: &RemoteName,
        choices: &Choices<'_>,
    ) -> Result<Subscription> {
        let table = resolve(catalog, name).await?;
        let Admitted { members, .. } =
            self.admit(catalog, table, choices).await?.map_err(permanent)?;
        let (name, mut added) = (&members[0].name, Vec::new());
        let oids: Vec<_> = members.iter().map(|table| table.oid).collect();
        // Another table may have had the name.
        self.unpublish(catalog, name, &oids).await?;
        for table in &members {
            lock(&self.subscribed).insert((name.clone(), table.oid));
            added.extend(
                self.publication.add(catalog, table.oid, &table.quoted).await?.then_some(table.oid),
            );
            // The log lacks what these have written before the table was published.
            Writers::OfTable(table.oid).wait(&self.server, catalog).await?;
        }
        self.publication.clear_caches(catalog).await?;
        catalog.run(BEGIN_SNAPSHOT).await?;
        let described = self.describe(catalog, &oids, name, choices).await;
        catalog.run("ROLLBACK").await?;
        for oid in added.into_iter().filter(|_| described.is_err()) {
            self.publication.remove(catalog, oid).await?;
        }
        let subscription = described?;
        for oid in oids {
            // Every copy must see the transactions that the log will skip.
            Writers::Committing(oid).wait(&self.server, catalog).await?;
        }
        Ok(subscription)
    }

    /// Returns the subscription to a published table and its heirs, as the current snapshot has them.
    async fn describe(
        &self,
        catalog: &Catalog,
        oids: &[u32],
        name: &RemoteName,
        choices: &Choices<'_>,
    ) -> Result<Subscription> {
        let is_same = |table: &Definition| table.name == *name && table.descendants == oids[1..];
        let table = catalog.definition(oids[0]).await?.filter(is_same);
        let table = table
            .ok_or_else(|| transient(format!("{name} was replaced while it was published")))?;
        // A transaction that had other columns was committed before the snapshot.
        let (from, _) = catalog.log_ends().await?;
        let admitted = self.admit(catalog, table, choices).await?.map_err(permanent)?;
        let mut state = self.state_of(catalog, &admitted.members[0], &admitted, from).await?;
        for heir in &admitted.members[1..] {
            state.heirs.push(self.state_of(catalog, heir, &admitted, from).await?);
        }
        Ok(Subscription {
            name: name.clone(),
            shape: admitted.shape,
            selection: choices.selection.clone(),
            estimated_rows: admitted.estimated_rows,
            ignores_new_columns: false,
            state: state.encode(),
        })
    }

    async fn state_of(
        &self,
        catalog: &Catalog,
        table: &Definition,
        admitted: &Admitted,
        from: Lsn,
    ) -> Result<State> {
        let (oid, Admitted { shape, columns, .. }) = (table.oid, admitted);
        let mirrored = Mirrored {
            oid,
            name: &table.quoted,
            kind: &table.kind,
            shape,
            publication: &self.publication.name,
            has_own_publication: self.publication.is_own,
            accepted: None,
        };
        let mut guard = Guard::of_mirrored(&self.server, catalog, &catalog.statements, &mirrored);
        guard.check(from).await?;
        let mut types: Vec<_> = columns.iter().map(|column| column.remote.type_id).collect();
        types.resize(shape.columns.fields().len(), (Type::OID.oid(), -1));
        let form = |column: &MirroredColumn| Some((column.field.name().clone(), column.form?));
        Ok(State {
            oid,
            name: table.quoted.clone(),
            kind: table.kind.clone(),
            identity: table.identity.clone(),
            constraint: table.constraint,
            from: from.0,
            is_followed: false,
            types,
            forms: columns.iter().filter_map(form).collect(),
            left_out: table.left_out.clone(),
            added: BTreeMap::new(),
            former_names: BTreeMap::new(),
            last_number: Some(table.last_number),
            digest: catalog.digests(&[oid], &self.publication).await?.remove(&oid),
            fingerprint: guard.accepted().get(&oid).cloned().ok_or_else(dropped)?,
            descendants: table.descendants.clone(),
            heirs: Vec::new(),
        })
    }
}

fn dropped() -> rainstorm_core::Error {
    transient("a table has been dropped")
}
