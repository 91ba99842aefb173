//! The list of all scalar functions.

use crate::functions::definition::Definition;
use crate::functions::{
    bits, hash, json, measures, misc, net, number, number_format, readable, similar_to, text, text_codes, text_search,
    time, time_arithmetic, zone,
};

/// The function definitions, grouped by topic.
pub(crate) static TOPICS: &[&[Definition]] = &[
    bits::FUNCTIONS,
    hash::FUNCTIONS,
    measures::FUNCTIONS,
    misc::FUNCTIONS,
    net::FUNCTIONS,
    number::FUNCTIONS,
    number_format::FUNCTIONS,
    readable::FUNCTIONS,
    similar_to::FUNCTIONS,
    text::FUNCTIONS,
    text_codes::FUNCTIONS,
    text_search::FUNCTIONS,
    time::FUNCTIONS,
    time_arithmetic::FUNCTIONS,
    zone::FUNCTIONS,
];

pub(crate) fn all() -> impl Iterator<Item = &'static Definition> {
    TOPICS.iter().chain(json::FUNCTIONS).copied().flatten()
}

/// Whether the function takes only numeric arguments.
pub(crate) fn takes_numbers(name: &str) -> bool {
    number::FUNCTIONS.iter().chain(number_format::FUNCTIONS).any(|definition| definition.name == name)
}

/// Looks up a function by its lowercase name.
pub(crate) fn find(name: &str) -> Option<&'static Definition> {
    all().find(|definition| definition.name == name)
}
