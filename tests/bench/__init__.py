"""Nexmark on Rainstorm, DuckDB and Flink. Start it with `tests/services/run nexmark`.

docs/performance.md has the method. The modules, in the order in which a call uses them:

    options      the command line
    queries      the SQL of sql-examples/nexmark
    events       the input files
    process      a measured child process
    engines      one module for each engine
    comparison   runs the engines in turns
    agreement    checks that their results are equal
    measures     further figures, such as two cores over one
    results      what was measured, kept between calls
    report       the results as Markdown, with `chart` as SVG
"""
