//! Unum's sample history, stored as Parquet files.
