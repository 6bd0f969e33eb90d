seeds:
  - name: products
    config:
      column_types: {price: "numeric(8, 2)"}
    columns:
      - name: id
        data_tests: [unique, not_null]
