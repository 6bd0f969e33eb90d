//! Writes the files from which tests take the columns of mirrored tables.

use std::collections::BTreeMap;

use rainstorm_catalog::{Catalog, TableDefinition, short_name, text_sql};
use rainstorm_core::sql_type::SqlType;
use rainstorm_core::wording::identifier_sql;
use rainstorm_parser::pg_schema::quote;
use rainstorm_proto::current::projects::ProjectFile;
use rainstorm_sql_service::dialects::DIALECT;

use crate::MIRROR_SUFFIX;
use crate::declaration::{Declaration, Project};
use crate::object::Kind;

/// The labels of each enum type in SQL, by the type's name in SQL.
type Enums = BTreeMap<String, String>;

/// Returns a file for each source of a project.
pub(super) fn mirror_files(project: &Project, catalog: &Catalog) -> Vec<ProjectFile> {
    let file = |declaration: &Declaration| {
        let source = catalog.source_named(&declaration.object.name)?;
        let (schema, mut enums) = (source.name(), Enums::new());
        let tables = catalog.tables_of_source(&source.record.id);
        let tables: String = tables.map(|table| table_sql(table, schema, &mut enums)).collect();
        let mut text = format!(
            "-- The tables of the source {schema}, for tests. `rainstorm test --declare` writes this file.\n\
             SET '{DIALECT}' = 'postgres';\nCREATE SCHEMA {};\n",
            quote(schema)
        );
        for (name, labels) in &enums {
            text.extend(["CREATE TYPE ", name, " AS ENUM (", labels, ");\n"]);
        }
        text.push_str(&tables);
        let name = schema.replace(|character: char| !character.is_alphanumeric(), "_");
        Some(ProjectFile { name: name + MIRROR_SUFFIX, text })
    };
    project.of_kind(Kind::Source).filter_map(file).collect()
}

/// Returns the statements that declare a table, and adds the types that it needs.
fn table_sql(mirrored: &TableDefinition, schema: &str, enums: &mut Enums) -> String {
    let mut table = mirrored.clone();
    table.columns = mirrored.visible_columns().into_iter().cloned().collect();
    let mut used = Vec::new();
    for column in &mut table.columns {
        if let SqlType::Enum(of) = mirrored.type_of(column)
            && let Some(labels) = &of.labels
        {
            let labels = labels.iter().map(|label| text_sql(label)).collect::<Vec<_>>().join(", ");
            let mut short = short_name(&of.name).to_owned();
            let name = |short: &str| [schema, short].map(quote).join(".");
            while *enums.entry(name(&short)).or_insert_with(|| labels.clone()) != labels {
                short.push('_');
            }
            column.sql_type = SqlType::of_enum(&name(&short));
            used.push(name(&short));
        }
    }
    let mut sql = table.sql_without_options();
    if used.is_empty() {
        return format!("\nSET '{DIALECT}' = 'default';\n{sql};\n");
    }
    // Only the dialect `postgres` has enums, and its FLOAT has 64 bits.
    for name in used {
        sql = sql.replace(&format!("` {}", identifier_sql(&name)), &format!("` {name}"));
    }
    let sql = sql.replace("` FLOAT", "` REAL").replace("<FLOAT>", "<REAL>");
    format!("\nSET '{DIALECT}' = 'postgres';\n{sql};\n")
}
