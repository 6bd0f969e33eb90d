{# The steps that the materializations have in common. #}

{% macro rainstorm_run_pre_hooks() %}
  {{ run_hooks(pre_hooks, inside_transaction=false) }}
  {{ run_hooks(pre_hooks, inside_transaction=true) }}
{% endmacro %}

{% macro rainstorm_run_post_hooks() %}
  {{ run_hooks(post_hooks, inside_transaction=true) }}
  {% do adapter.commit() %}
  {{ run_hooks(post_hooks, inside_transaction=false) }}
{% endmacro %}

{% macro rainstorm_finish(relation) %}
  {% do apply_grants(relation, config.get('grants'), should_revoke=true) %}
  {% do persist_docs(relation, model) %}
  {% do rainstorm_run_post_hooks() %}
  {{ return({'relations': [relation]}) }}
{% endmacro %}

{# Runs a model whose relation the macro `build` creates, under the name that it is given. #}
{% macro rainstorm_materialize(type, build) %}
  {% set target_relation = this.incorporate(type=type) %}
  {% set existing = load_cached_relation(this) %}
  {% do rainstorm_run_pre_hooks() %}

  {# An index would keep its column from being removed. #}
  {% if existing is not none and not existing.is_view %}
    {% do adapter.drop_other_indexes(existing, config.get('indexes') or []) %}
  {% endif %}

  {% set built = adapter.relation_to_build(target_relation) %}
  {% do build(built) %}
  {% if built.identifier != target_relation.identifier %}
    {% do adapter.publish(built, target_relation) %}
  {% endif %}

  {% if type != 'view' %}
    {% do create_indexes(target_relation) %}
  {% endif %}
  {{ return(rainstorm_finish(target_relation)) }}
{% endmacro %}

{# Runs the statements of a model. If there are none, dbt reports it as unchanged. #}
{% macro rainstorm_run_statements(statements) %}
  {% if statements %}
    {% call statement('main') %}{{ statements | join(';\n') }}{% endcall %}
  {% else %}
    {% call noop_statement('main', 'UNCHANGED', 'UNCHANGED') %}{% endcall %}
  {% endif %}
{% endmacro %}

{% macro rainstorm_options() %}
  {% set options = config.get('options') %}
  {% if options is not mapping or 'connector' not in options %}
    {% do exceptions.raise_compiler_error(
      "This model needs the config `options`, a dictionary with a 'connector'."
    ) %}
  {% endif %}
  {{ return(options) }}
{% endmacro %}

{# The default is spelled out, because a replaced view would keep its earlier freshness. #}
{% macro rainstorm_freshness() -%}
  freshness = interval '{{ escape_single_quotes(config.get("freshness_interval") or "1 second") }}'
{%- endmacro %}
