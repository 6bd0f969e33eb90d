{# The query of dbt-postgres calls `pg_is_other_temp_schema`, which Rainstorm lacks. #}
{% macro rainstorm__get_catalog_relations(information_schema, relations) %}
  {% call statement('catalog', fetch_result=true) %}
    select
      current_database() as table_database,
      n.nspname as table_schema,
      c.relname as table_name,
      case c.relkind when 'r' then 'BASE TABLE' when 'v' then 'VIEW' else 'MATERIALIZED VIEW' end as table_type,
      obj_description(c.oid, 'pg_class') as table_comment,
      pg_get_userbyid(c.relowner) as table_owner,
      a.attname as column_name,
      a.attnum as column_index,
      format_type(a.atttypid, a.atttypmod) as column_type,
      col_description(c.oid, a.attnum) as column_comment
    from pg_catalog.pg_class c
    join pg_catalog.pg_namespace n on n.oid = c.relnamespace
    join pg_catalog.pg_attribute a on a.attrelid = c.oid
    where c.relkind in ('r', 'v', 'm') and a.attnum > 0 and (
      {%- for relation in relations %}
        {{ 'or' if not loop.first }} lower(n.nspname) = '{{ relation.schema | lower }}'
        {% if relation.identifier %}and lower(c.relname) = '{{ relation.identifier | lower }}'{% endif %}
      {%- endfor %}
    )
    order by n.nspname, c.relname, a.attnum
  {% endcall %}
  {{ return(load_result('catalog').table) }}
{% endmacro %}

{% macro rainstorm__get_catalog(information_schema, schemas) %}
  {% set relations = [] %}
  {% for schema in schemas %}{% do relations.append({'schema': schema}) %}{% endfor %}
  {{ return(rainstorm__get_catalog_relations(information_schema, relations)) }}
{% endmacro %}
