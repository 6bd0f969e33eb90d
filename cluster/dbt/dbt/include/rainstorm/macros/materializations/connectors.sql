{# The model's text is the list of columns, with the watermark and the key. #}
{% materialization external_table, adapter='rainstorm' %}
  {% set relation = this.incorporate(type='table') %}
  {% do rainstorm_run_pre_hooks() %}
  {% do rainstorm_run_statements(adapter.external_table_statements(relation, sql, rainstorm_options())) %}
  {{ return(rainstorm_finish(relation)) }}
{% endmaterialization %}


{# The model has only a config. #}
{% materialization source, adapter='rainstorm' %}
  {% set tables = config.get('tables') %}
  {% if tables is string or tables == [] %}
    {% do exceptions.raise_compiler_error("`tables` must be a list of names. Omit it to mirror all tables.") %}
  {% endif %}
  {% do rainstorm_run_pre_hooks() %}
  {% do rainstorm_run_statements(adapter.source_statements(this, rainstorm_options(), tables)) %}
  {% do rainstorm_run_post_hooks() %}
  {{ return({'relations': []}) }}
{% endmaterialization %}


{# The model's text is the relation whose rows are written. #}
{% materialization sink, adapter='rainstorm' %}
  {% set key = config.get('primary_key') or [] %}
  {% set create %}
    create or replace sink {{ this }} from
    {{ sql }}
    {% if key %}primary key ({{ key if key is string else key | join(', ') }}){% endif %}
    {{ rainstorm_freshness() }}
    with {{ adapter.options_sql(rainstorm_options()) }}
  {% endset %}
  {% if modules.re.match('(?is)(\\s|--[^\\n]*\\n)*(select|with)\\b', sql) %}
    {% do exceptions.raise_compiler_error(
      "The text of a sink is one relation, such as {{ ref('totals') }}. Put the query in a model of its own."
    ) %}
  {% endif %}
  {% do rainstorm_run_pre_hooks() %}
  {% if flags.EMPTY %}
    {% call noop_statement('main', 'SKIPPED', 'SKIPPED') %}{{ create }}{% endcall %}
  {% else %}
    {% do rainstorm_run_statements([create]) %}
  {% endif %}
  {% do rainstorm_run_post_hooks() %}
  {{ return({'relations': []}) }}
{% endmaterialization %}
