"""All benchmarks. Start them with `tests/services/run bench`.

docs/internals/benchmarks.md has the method. The modules, in the order in which a call uses them:

    compat       the commands of earlier releases
    options      the command line
    queries      the SQL of sql-examples/nexmark
    events       the input files
    tpch         the SQL, the data and the refreshes of TPC-H
    process      a measured child process
    relay        delays the traffic between nodes
    engines      one module for each engine
    comparison   runs Nexmark on the engines in turns
    agreement    checks that their results are equal
    measures     all other figures, such as two cores over one, or a view beside PostgreSQL
    results      what was measured, kept between calls
    report       the results as Markdown, with `chart` as SVG
"""
