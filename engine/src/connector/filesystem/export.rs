//! Writes the rows of a query as one file, for COPY.
