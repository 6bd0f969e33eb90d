-- Queries with the shapes of those that DBeaver, Metabase and Superset send, one on each line.
-- They were written after reading the sources of those programs, and run on PostgreSQL 15 too.
-- dbeaver: connect, current schema and user
select current_schema() as sch, session_user as who;
-- dbeaver: connect, search path
show search_path;
-- dbeaver: connect, default search path
select st.reset_val from pg_settings st where st.name = 'search_path';
-- dbeaver: sets the active schema
set search_path = "$user", public;
-- dbeaver: connect, the connected database
select base.oid, base.* from pg_catalog.pg_database base where datname = 'rainstorm';
-- dbeaver: connect, lists databases
select base.oid, base.* from pg_catalog.pg_database base where 1 = 1 and not datistemplate and datallowconn or base.datname = 'rainstorm' order by base.datname;
-- dbeaver: connect, current database
select current_database() as here;
-- dbeaver: connect, one setting
select * from pg_catalog.pg_settings st where st.name = 'standard_conforming_strings';
-- dbeaver: connect, keywords through pgjdbc
select string_agg(kw.word, ',') from pg_catalog.pg_get_keywords() kw where kw.word <> all ('{select,from,where,end-exec}'::text[]);
-- dbeaver: connect, server version
select version() as banner;
-- dbeaver: connect, probes pg_enum
select * from pg_catalog.pg_enum en where 1 <> 1 limit 1;
-- dbeaver: connect, probes pg_class.reltype
select rel.reltype from pg_catalog.pg_class rel where 1 <> 1 limit 1;
-- dbeaver: connect, lists schemas
select sch.oid, sch.*, note.description from pg_catalog.pg_namespace sch left outer join pg_catalog.pg_description note on note.classoid = 'pg_namespace'::regclass and note.objsubid = 0 and sch.oid = note.objoid order by nspname;
-- dbeaver: connect, lists data types
select ty.oid, ty.*, rel.relkind, format_type(nullif(ty.typbasetype, 0), ty.typtypmod) as underlying, note.description from pg_catalog.pg_type ty left outer join pg_catalog.pg_class rel on ty.typrelid = rel.oid left outer join pg_catalog.pg_type el on ty.typelem = el.oid left outer join pg_catalog.pg_description note on note.objoid = ty.oid where (el.typcategory is null or el.typcategory <> 'C') and (rel.relkind is null or rel.relkind = 'c') and ty.typname is not null;
-- dbeaver: connect, lists enum labels
select * from pg_catalog.pg_enum en;
-- dbeaver: lists a schema's data types
select ty.oid, ty.*, rel.relkind, format_type(nullif(ty.typbasetype, 0), ty.typtypmod) as underlying, note.description from pg_catalog.pg_type ty left outer join pg_catalog.pg_class rel on ty.typrelid = rel.oid left outer join pg_catalog.pg_type el on ty.typelem = el.oid left outer join pg_catalog.pg_description note on note.objoid = ty.oid where (el.typcategory is null or el.typcategory <> 'C') and (rel.relkind is null or rel.relkind = 'c') and ty.typname is not null and ty.typnamespace = 2200;
-- dbeaver: resolves an uncached type by oid
select ty.oid, ty.*, rel.relkind, format_type(nullif(ty.typbasetype, 0), ty.typtypmod) as underlying from pg_catalog.pg_type ty left outer join pg_class rel on ty.typrelid = rel.oid where ty.oid = 23;
-- dbeaver: resolves an uncached type by name
select ty.oid, ty.*, format_type(nullif(ty.typbasetype, 0), ty.typtypmod) as underlying from pg_catalog.pg_type ty left outer join pg_class rel on ty.typrelid = rel.oid where ty.typname = 'orders';
-- dbeaver: lists tables
select rel.oid, rel.*, note.description, pg_catalog.pg_get_partkeydef(rel.oid) as split_by, pg_catalog.pg_get_expr(rel.relpartbound, rel.oid) as bounds from pg_catalog.pg_class rel left outer join pg_catalog.pg_description note on note.classoid = 'pg_class'::regclass and note.objsubid = 0 and rel.oid = note.objoid where rel.relkind not in ('c', 'i', 'I') and rel.relnamespace = 2200;
-- dbeaver: sizes of a schema's relations
select rel.oid, pg_catalog.pg_relation_size(rel.oid) as heap_bytes, pg_catalog.pg_total_relation_size(rel.oid) as all_bytes from pg_class rel where rel.relnamespace = 2200;
-- dbeaver: lists a table's columns
select rel.relname, col.*, note.description, link.objid, pg_catalog.pg_get_expr(dflt.adbin, dflt.adrelid, true) as default_text from pg_catalog.pg_attribute col inner join pg_catalog.pg_class rel on (rel.oid = col.attrelid) left outer join pg_catalog.pg_description note on (note.objoid = rel.oid and note.objsubid = col.attnum) left outer join pg_catalog.pg_attrdef dflt on (dflt.adrelid = col.attrelid and dflt.adnum = col.attnum) left outer join pg_depend link on link.deptype = 'i' and link.refclassid = link.classid and col.attrelid = link.refobjid and col.attnum = link.refobjsubid where rel.oid = 'public.orders'::regclass and rel.relkind not in ('c', 'i', 'I') and not col.attisdropped order by col.attnum;
-- dbeaver: lists a table's keys and constraints
select con.oid, con.*, note.description, own.relname as on_table, tgt.relnamespace as target_schema, case when con.contype = 'c' then "substring"(pg_get_constraintdef(con.oid), 7) else null end check_text from pg_catalog.pg_constraint con inner join pg_catalog.pg_class own on con.conrelid = own.oid left outer join pg_catalog.pg_description note on note.classoid = 'pg_constraint'::regclass and note.objsubid = 0 and con.oid = note.objoid left outer join pg_catalog.pg_class tgt on con.confrelid = tgt.oid where con.conrelid = 'public.orders'::regclass order by con.oid;
-- dbeaver: schemas with foreign keys to a table
select distinct con.connamespace from pg_catalog.pg_constraint con where con.confrelid = 'public.orders'::regclass;
-- dbeaver: a table's parents
select inh.*, rel.relnamespace from pg_catalog.pg_class rel, pg_catalog.pg_inherits inh where inh.inhparent = rel.oid and inh.inhrelid = 'public.orders'::regclass order by inh.inhseqno;
-- dbeaver: lists a table's indexes
select ix.*, ix.indkey as key_cols, own.relname as on_table, irel.relname, irel.relam, irel.relnamespace, irel.reltablespace, note.description, pg_catalog.pg_get_expr(ix.indexprs, ix.indrelid, true) as key_exprs, pg_catalog.pg_get_expr(ix.indpred, ix.indrelid) as only_where, pg_catalog.pg_stat_get_numscans(ix.indexrelid) as scans, pg_catalog.pg_relation_size(ix.indexrelid) as bytes from pg_catalog.pg_index ix inner join pg_catalog.pg_class own on ix.indrelid = own.oid inner join pg_catalog.pg_class irel on ix.indexrelid = irel.oid left outer join pg_catalog.pg_description note on note.objoid = ix.indexrelid where ix.indrelid = 'public.orders'::regclass order by on_table, irel.relname;
-- dbeaver: text of one index column
select pg_catalog.pg_get_indexdef((select min(ix.indexrelid) from pg_catalog.pg_index ix where ix.indrelid = 'public.orders'::regclass), 1, true) as key_text;
-- dbeaver: lists access methods
select meth.oid, meth.* from pg_catalog.pg_am meth order by meth.oid;
-- dbeaver: lists operator classes
select cls.oid, cls.* from pg_catalog.pg_opclass cls order by cls.oid;
-- dbeaver: lists collations
select coll.oid, coll.* from pg_catalog.pg_collation coll order by coll.oid;
-- dbeaver: lists roles
select who.oid, who.*, note.description from pg_catalog.pg_roles who left join pg_catalog.pg_shdescription note on note.objoid = who.oid order by who.rolname;
-- dbeaver: lists tablespaces
select spc.oid, spc.*, pg_tablespace_location(spc.oid) dir from pg_catalog.pg_tablespace spc order by spc.oid;
-- dbeaver: lists encodings
select conv.contoencoding as num, pg_catalog.pg_encoding_to_char(conv.contoencoding) as label from pg_catalog.pg_conversion conv group by conv.contoencoding order by 2;
-- dbeaver: database sizes
select base.datname, pg_database_size(base.oid) as bytes from pg_catalog.pg_database base;
-- dbeaver: a schema's default privileges
select * from pg_default_acl acl where acl.defaclnamespace = 2200;
-- dbeaver: lists a schema's functions
select fn.oid as fn_id, fn.*, note.description, pg_catalog.pg_get_expr(fn.proargdefaults, 0) as defaults from pg_catalog.pg_proc fn left outer join pg_catalog.pg_description note on note.objsubid = 0 and note.classoid = 'pg_proc'::regclass and fn.oid = note.objoid where fn.pronamespace = 2200 order by fn.proname;
-- dbeaver: one table's size
select pg_catalog.pg_relation_size('public.orders'::regclass) as heap_bytes, pg_catalog.pg_total_relation_size('public.orders'::regclass) as all_bytes;
-- dbeaver: a table's triggers
select trg.oid, trg.*, note.description, fn.pronamespace as fn_schema from pg_catalog.pg_trigger trg left outer join pg_catalog.pg_description note on note.objsubid = 0 and trg.oid = note.objoid left outer join pg_catalog.pg_proc fn on trg.tgfoid = fn.oid where not trg.tgisinternal and trg.tgrelid = 'public.orders'::regclass;
-- dbeaver: a table's rules
select rw.oid, rw.*, pg_get_ruledef(rw.oid) as body from pg_rewrite rw where rw.rulename <> '_RETURN'::name and rw.ev_class = 'public.orders'::regclass;
-- dbeaver: a table's policies
select * from pg_catalog.pg_policies pol where pol.tablename = 'orders' and pol.schemaname = 'public';
-- metabase: default time zone
SHOW timezone;
-- metabase: lists enum types
select typname, nspname from pg_namespace sch join pg_type ty on ty.typnamespace = sch.oid where ty.oid in (select distinct enumtypid from pg_enum lbl);
-- metabase: lists tables
select "sch"."nspname" as "in_schema", "rel"."relname" as "called", case "rel"."relkind" when 'r' then 'TABLE' when 'v' then 'VIEW' when 'm' then 'MATERIALIZED VIEW' when 'p' then 'PARTITIONED TABLE' when 'f' then 'FOREIGN TABLE' else null end as "kind", nullif("st"."n_live_tup", 0) as "about_rows", "note"."description" as "remark" from "pg_catalog"."pg_class" as "rel" inner join "pg_catalog"."pg_namespace" as "sch" on "sch"."oid" = "rel"."relnamespace" left join "pg_stat_user_tables" as "st" on ("st"."relname" = "rel"."relname") and ("st"."schemaname" = "sch"."nspname") left join "pg_catalog"."pg_description" as "note" on ("note"."classoid" = 'pg_class'::regclass) and ("note"."objsubid" = 0) and ("note"."objoid" = "rel"."oid") where ("sch"."nspname" in ('public')) and rel.relkind in ('r', 'v', 'm', 'p', 'f') and ("sch"."nspname" <> 'information_schema') and ("sch"."nspname" !~ '^pg_') and ("sch"."oid" = "rel"."relnamespace") order by "kind" asc, "in_schema" asc, "called" asc;
-- metabase: the current user's table privileges
with rights as (select o.schemaname as schema, o.obj as table, null as role, pg_catalog.has_any_column_privilege(current_user, '"' || replace(o.schemaname, '"', '""') || '"' || '.' || '"' || replace(o.obj, '"', '""') || '"', 'select') as select, pg_catalog.has_any_column_privilege(current_user, '"' || replace(o.schemaname, '"', '""') || '"' || '.' || '"' || replace(o.obj, '"', '""') || '"', 'insert') as insert, pg_catalog.has_any_column_privilege(current_user, '"' || replace(o.schemaname, '"', '""') || '"' || '.' || '"' || replace(o.obj, '"', '""') || '"', 'update') as update, pg_catalog.has_table_privilege(current_user, '"' || replace(o.schemaname, '"', '""') || '"' || '.' || '"' || replace(o.obj, '"', '""') || '"', 'delete') as delete from (select schemaname, viewname as obj from pg_catalog.pg_views union select schemaname, matviewname as obj from pg_catalog.pg_matviews union select schemaname, tablename as obj from pg_catalog.pg_tables) o where pg_catalog.has_schema_privilege(current_user, o.schemaname, 'usage') and o.schemaname <> 'information_schema' and o.schemaname !~ '^pg_') select r.* from rights r;
-- metabase: probes read access
select true as "ok" from "public"."orders" where 1 <> 1 limit 0;
-- metabase: lists columns
select "col"."table_schema" as "in-schema", "col"."table_name" as "in-table", "col"."column_name" as "called", "col"."ordinal_position" - 1 as "place", case when "col"."udt_schema" in ('pg_catalog', 'public') then format('%s', "col"."udt_name") else format('"%s"."%s"', "col"."udt_schema", "col"."udt_name") end as "of-type", "prim"."column_name" is not null as "key?", col_description(cast(cast(format('%I.%I', cast("col"."table_schema" as text), cast("col"."table_name" as text)) as regclass) as oid), "col"."ordinal_position") as "remark", "column_default" as "fallback", ("is_nullable" = 'NO') and (("column_default" is null) or (lower("column_default") = 'null')) and not (("is_identity" <> 'NO') or (("column_default" is not null) and ("column_default" like '%nextval(%'))) as "must-give", ("is_identity" <> 'NO') or (("column_default" is not null) and ("column_default" like '%nextval(%')) as "counts-up", "is_nullable" = 'YES' as "may-be-null", "is_generated" = 'ALWAYS' as "computed" from "information_schema"."columns" as "col" left join (select "con"."table_schema", "con"."table_name", "used"."column_name" from "information_schema"."table_constraints" as "con" inner join "information_schema"."key_column_usage" as "used" on ("used"."table_schema" = "con"."table_schema") and ("used"."table_name" = "con"."table_name") and ("used"."constraint_name" = "con"."constraint_name") where "con"."constraint_type" = 'PRIMARY KEY') as "prim" on ("prim"."column_name" = "col"."column_name") and ("prim"."table_name" = "col"."table_name") and ("prim"."table_schema" = "col"."table_schema") where ("col"."table_name" in ('orders')) and ("col"."table_schema" in ('public')) and col.table_schema !~ '^information_schema|catalog_history|pg_' union all select "sch"."nspname" as "in-schema", "rel"."relname" as "in-table", "att"."attname" as "called", "att"."attnum" - 1 as "place", case when "tsch"."nspname" in ('pg_catalog', 'public') then format('%s', "ty"."typname") else format('"%s"."%s"', "tsch"."nspname", "ty"."typname") end as "of-type", false as "key?", col_description("rel"."oid", "att"."attnum") as "remark", null as "fallback", false as "must-give", false as "counts-up", false as "may-be-null", false as "computed" from "pg_catalog"."pg_class" as "rel" inner join "pg_catalog"."pg_attribute" as "att" on "rel"."oid" = "att"."attrelid" inner join "pg_catalog"."pg_namespace" as "sch" on "rel"."relnamespace" = "sch"."oid" inner join "pg_catalog"."pg_type" as "ty" on "att"."atttypid" = "ty"."oid" inner join "pg_catalog"."pg_namespace" as "tsch" on "ty"."typnamespace" = "tsch"."oid" where ("rel"."relname" in ('orders')) and ("sch"."nspname" in ('public')) and ("att"."attnum" >= 1) and ("rel"."relkind" = 'm') order by "in-schema" asc, "in-table" asc, "place" asc;
-- metabase: lists foreign keys
select "ssch"."nspname" as "from-schema", "src"."relname" as "from-table", "scol"."attname" as "from-column", "dsch"."nspname" as "to-schema", "dst"."relname" as "to-table", "dcol"."attname" as "to-column" from "pg_constraint" as "con" inner join "pg_namespace" as "ssch" on "ssch"."oid" = "con"."connamespace" inner join "pg_class" as "src" on "src"."oid" = "con"."conrelid" inner join "pg_class" as "dst" on "dst"."oid" = "con"."confrelid" inner join "pg_namespace" as "dsch" on "dsch"."oid" = "dst"."relnamespace" inner join "pg_attribute" as "scol" on "scol"."attrelid" = "con"."conrelid" inner join "pg_attribute" as "dcol" on "dcol"."attrelid" = "con"."confrelid" where ("con"."contype" = 'f'::char) and ("ssch"."nspname" in ('public')) and ("src"."relname" in ('orders')) and ("scol"."attnum" = any(con.conkey)) and ("dcol"."attnum" = any(con.confkey)) and ssch.nspname !~ '^information_schema|catalog_history|pg_' order by "from-schema" asc, "from-table" asc;
-- metabase: lists indexes' first columns
select "k"."in-schema", "k"."in-table", trim(both '"' from pg_catalog.pg_get_indexdef("k"."index_id", "k"."place", false)) as "first-column" from (select "irel"."oid" as "index_id", (information_schema._pg_expandarray("ix"."indkey"))."n" as "place", "sch"."nspname" as "in-schema", "own"."relname" as "in-table" from "pg_catalog"."pg_class" as "own" inner join "pg_catalog"."pg_index" as "ix" on "ix"."indrelid" = "own"."oid" inner join "pg_catalog"."pg_class" as "irel" on "ix"."indexrelid" = "irel"."oid" inner join "pg_catalog"."pg_namespace" as "sch" on "sch"."oid" = "own"."relnamespace" where ("own"."relname" in ('orders')) and ("sch"."nspname" in ('public')) and sch.nspname !~ '^information_schema|catalog_history|pg_' and (pg_catalog.pg_get_expr("ix"."indpred", "ix"."indrelid") is null)) as "k" where "k"."place" = 1;
-- superset: lists catalogs
select base.datname from pg_database base where base.datistemplate = false;
-- superset: sets the schema before a query
SET search_path = "public";
-- superset: notes the backend before a query, to cancel it later
select pg_backend_pid() as backend;
