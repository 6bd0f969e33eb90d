shop:
  target: dev
  outputs:
    dev:
      type: rainstorm
      host: 127.0.0.1
      port: "{{ env_var('PGPORT', '5432') | int }}"
      user: "{{ env_var('PGUSER', 'rainstorm') }}"
      password: "{{ env_var('PGPASSWORD', '') }}"
      schema: analytics
      threads: 4
