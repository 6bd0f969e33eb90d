config-version: 2
name: dbt_rainstorm
version: 1.0

macro-paths: ["macros"]
