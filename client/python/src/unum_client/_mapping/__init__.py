"""The mapping between Python values and SQL values.

`kinds` has each type's column and JSON form. `columns` applies it to a node's tables, `requests` to pushed rows and
parameters, and `results` reverses it. A parameter must match the column that has the same value.
Old and new processes share tables, so a change of the mapping needs an upgrade step.

pydantic, attrs, NumPy and pandas are recognized by their attributes and names, and never imported.
"""
