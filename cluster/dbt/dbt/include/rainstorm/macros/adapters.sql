{# A drop never cascades, because it would take the state of running views with it. #}

{% macro rainstorm__drop_table(relation) -%}
  drop table if exists {{ relation }} {{ 'purge' if adapter.is_stored(relation) }}
{%- endmacro %}

{% macro rainstorm__drop_view(relation) -%}
  drop view if exists {{ relation }}
{%- endmacro %}

{% macro rainstorm__drop_materialized_view(relation) -%}
  drop materialized view if exists {{ relation }}
{%- endmacro %}


{#
  CREATE TABLE AS is always a job, whereas the leader runs an INSERT that reads only stored relations.
  With a contract, dbt-postgres already uses INSERT. Batch mode refuses an unbounded query, whose
  INSERT would become a lasting job.
#}
{% macro rainstorm__create_table_as(temporary, relation, sql) %}
  set 'execution.runtime-mode' = 'batch';
  {% if config.get('contract').enforced and not temporary %}
    {{ postgres__create_table_as(temporary, relation, sql) }}
  {% else %}
    {{ postgres__create_table_as(temporary, relation, get_empty_subquery_sql(sql)) }}
    insert into {{ relation }} select * from (
      {{ sql }}
    ) as model_query;
  {% endif %}
{% endmacro %}


{# ALTER TABLE makes one change at a time. #}
{% macro rainstorm__alter_relation_add_remove_columns(relation, add_columns, remove_columns) %}
  {% for column in add_columns or [] %}
    {% do default__alter_relation_add_remove_columns(relation, [column], []) %}
  {% endfor %}
  {% for column in remove_columns or [] %}
    {% do default__alter_relation_add_remove_columns(relation, [], [column]) %}
  {% endfor %}
{% endmacro %}

{% macro rainstorm__alter_column_type(relation, column_name, new_column_type) %}
  {% do exceptions.raise_compiler_error(
    "Rainstorm cannot change the column '" ~ column_name ~ "' of " ~ relation ~ " to "
    ~ new_column_type ~ ". Cast it in the model, or run with --full-refresh."
  ) %}
{% endmacro %}


{% macro rainstorm__create_indexes(relation) %}
  {% do adapter.create_indexes(relation, config.get('indexes') or []) %}
{% endmacro %}


{# A relation keeps its grants when it is replaced. #}
{% macro rainstorm__copy_grants() %}
  {{ return(true) }}
{% endmacro %}

{# SHOW GRANTS has no filter, and cannot be a subquery. #}
{% macro rainstorm__get_show_grant_sql(relation) %}
  select '' as grantee, '' as privilege_type where false
  {% for grantee, privilege in adapter.grants_on(relation) %}
    union all select {{ string_literal(escape_single_quotes(grantee)) }}, '{{ privilege }}'
  {% endfor %}
{% endmacro %}


{# Readers see these writes at once or not at all. `adapter.commit()` ends the transaction. #}

{% macro rainstorm__get_delete_insert_merge_sql(target, source, unique_key, dest_columns, incremental_predicates) %}
  {{ 'begin;' if unique_key }}
  {{ default__get_delete_insert_merge_sql(target, source, unique_key, dest_columns, incremental_predicates) }}
{% endmacro %}

{% macro rainstorm__snapshot_merge_sql(target, source, insert_cols) %}
  begin;
  {{ postgres__snapshot_merge_sql(target, source, insert_cols) }}
{% endmacro %}
