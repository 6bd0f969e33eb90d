//! The connector `mysql-cdc`.
