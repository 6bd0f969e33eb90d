models:
  - name: revenue
    description: The revenue of each product, at its present price.
    columns:
      - name: product
        description: The name of the product.
        data_tests: [unique, not_null]
