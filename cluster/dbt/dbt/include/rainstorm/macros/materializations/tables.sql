{% materialization table, adapter='rainstorm' %}
  {{ return(rainstorm_materialize('table', rainstorm_build_table)) }}
{% endmaterialization %}

{% macro rainstorm_build_table(relation) %}
  {% call statement('main') %}{{ get_create_table_as_sql(false, relation, sql) }}{% endcall %}
  {% do run_query("reset 'execution.runtime-mode'") %}
{% endmacro %}


{% materialization incremental, adapter='rainstorm' %}
  {% set existing = load_cached_relation(this) %}
  {% if existing is not none and existing.is_table and not should_full_refresh() %}
    {% if not adapter.is_stored(existing) %}
      {% do exceptions.raise_compiler_error(
        this ~ " is a table with a connector. Run with --full-refresh to replace it."
      ) %}
    {% endif %}
    {{ return(dbt.materialization_incremental_default()) }}
  {% endif %}
  {# An unknown strategy fails the first run, and not only the second. #}
  {% do adapter.get_incremental_strategy_macro(context, config.get('incremental_strategy') or 'default') %}
  {{ return(rainstorm_materialize('table', rainstorm_build_table)) }}
{% endmaterialization %}


{% materialization snapshot, adapter='rainstorm' %}
  {% set result = dbt.materialization_snapshot_default() %}
  {% do adapter.allow_removals(this) %}
  {{ return(result) }}
{% endmaterialization %}


{% materialization seed, adapter='rainstorm' %}
  {{ return(rainstorm_materialize('table', rainstorm_build_seed)) }}
{% endmaterialization %}

{% macro rainstorm_build_seed(relation) %}
  {% set rows = load_agate_table() %}
  {% do store_result('agate_table', response='OK', agate_table=rows) %}
  {% set types = config.get('column_types') or {} %}
  {% set create %}
    create table {{ relation }} (
      {%- for name in rows.column_names %}
        {{ adapter.quote_seed_column(name | string, config.get('quote_columns')) }}
        {{ types.get(name) or adapter.convert_type(rows, loop.index0) }}{{ ',' if not loop.last }}
      {%- endfor %}
    )
  {% endset %}
  {% do run_query(create) %}
  {% do adapter.insert_rows(relation, rows) %}
  {% set count = rows.rows | length %}
  {% call noop_statement('main', 'INSERT ' ~ count, 'INSERT', count) %}{{ create }}{% endcall %}
{% endmacro %}
