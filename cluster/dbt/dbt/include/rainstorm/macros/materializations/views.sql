{% materialization view, adapter='rainstorm' %}
  {{ return(rainstorm_materialize('view', rainstorm_build_view)) }}
{% endmaterialization %}

{% macro rainstorm_build_view(relation) %}
  {% call statement('main') %}{{ postgres__get_replace_view_sql(relation, sql) }}{% endcall %}
{% endmacro %}


{% materialization materialized_view, adapter='rainstorm' %}
  {{ return(rainstorm_materialize('materialized_view', rainstorm_build_materialized_view)) }}
{% endmaterialization %}

{% macro rainstorm_build_materialized_view(relation) %}
  {% set existing = load_cached_relation(relation) %}
  {% set replaces = existing is not none and existing.is_materialized_view
    and relation.identifier == this.identifier %}
  {% if config.get('contract').enforced %}
    {% do get_assert_columns_equivalent(sql) %}
  {% endif %}

  {# With its new freshness, a view whose query is the same is not replaced. #}
  {% if replaces %}
    {% do run_query('alter materialized view ' ~ relation ~ ' set ' ~ rainstorm_freshness()) %}
  {% endif %}
  {% call statement('main') %}
    {{ config.get('sql_header') or '' }}
    create or replace materialized view {{ relation }} {{ rainstorm_freshness() }}
    {{ 'keep state' if config.get('keep_state') and not should_full_refresh() }}
    as (
      {{ sql }}
    )
  {% endcall %}
  {% if config.get('parallelism') %}
    {% do run_query('alter materialized view ' ~ relation ~ ' set parallelism ' ~ config.get('parallelism')) %}
  {% endif %}
  {% if replaces and should_full_refresh() %}
    {% do run_query('refresh materialized view ' ~ relation) %}
  {% endif %}
{% endmacro %}
