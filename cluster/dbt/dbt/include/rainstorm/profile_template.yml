fixed:
  type: rainstorm
prompts:
  host:
    default: 127.0.0.1
  port:
    hint: the port of --pg-listen
    default: 5432
    type: int
  user:
    hint: any name, if the cluster has no users
  password:
    default: ""
    hide_input: true
  schema:
    hint: the schema for dbt's models
  threads:
    default: 4
    type: int
