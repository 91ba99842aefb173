//! The command line, the shell, and the MySQL, HTTP and Flight protocols.

mod encodings;
mod flight;
mod http;
mod input_output;
mod languages;
mod mistakes;
mod mysql;
mod mysql_warnings;
mod prompt;
