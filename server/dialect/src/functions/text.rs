//! String functions: substrings, padding, repetition and length.
//!
//! They count characters, or bytes for binary strings (see `letters`). Searching is in `text_search` and encoding in
//! `text_codes`.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, Int64Array, StringArray};
use arrow::buffer::OffsetBuffer;

use crate::functions::definition::{ANY, Call, Definition, Outcome, Stop};
use crate::functions::kernel::Batch;
use crate::functions::letters::{count, is_binary, letters, made};
use crate::functions::returns;
use crate::value::Value;

/// Defines a function that returns a part of its first argument. `$prepare` reads the other arguments.
macro_rules! of_part {
    ($name:literal, $usage:literal, $count:expr, $prepare:expr) => {
        Definition::new($name, $usage, $count, returns::letters, |call| {
            let whole = letters(call, 0)?;
            made(call, $prepare(call)?(&whole))
        })
        .with_kernel(|batch| parts(batch, $prepare(batch.constants).ok()?))
    };
}

pub(crate) static FUNCTIONS: &[Definition] = &[
    Definition::new("concat", "concat(text, …)", (1, ANY), returns::letters, concat),
    Definition::new("concat_ws", "concat_ws(separator, text, …)", (2, ANY), returns::letters, concat_ws),
    of_part!("substr", "substr(text, from[, length])", (2, 3), substr),
    of_part!("substring_index", "substring_index(text, separator, count)", (3, 3), substring_index),
    of_part!("left", "left(text, count)", (2, 2), left),
    of_part!("right", "right(text, count)", (2, 2), right),
    Definition::new("lpad", "lpad(text, length, padding)", (3, 3), returns::letters, |call| pad(call, true)),
    Definition::new("rpad", "rpad(text, length, padding)", (3, 3), returns::letters, |call| pad(call, false)),
    Definition::new("space", "space(count)", (1, 1), returns::text, space),
    Definition::new("repeat", "repeat(text, count)", (2, 2), returns::letters, repeat),
    Definition::new("replace", "replace(text, substring, replacement)", (3, 3), returns::letters, replace),
    Definition::new("insert", "insert(text, from, length, replacement)", (4, 4), returns::letters, insert),
    Definition::new("reverse", "reverse(text)", (1, 1), returns::letters, reverse),
    of_part!("trim", "trim(text)", (1, 1), |call| trim(call, true, true)),
    of_part!("ltrim", "ltrim(text)", (1, 1), |call| trim(call, true, false)),
    of_part!("rtrim", "rtrim(text)", (1, 1), |call| trim(call, false, true)),
    of_part!("trim_both", "trim(BOTH substring FROM text)", (2, 2), |call| trim(call, true, true)),
    of_part!("trim_leading", "trim(LEADING substring FROM text)", (2, 2), |call| trim(call, true, false)),
    of_part!("trim_trailing", "trim(TRAILING substring FROM text)", (2, 2), |call| trim(call, false, true)),
    Definition::new("lower", "lower(text)", (1, 1), returns::letters, |call| cased(call, lower))
        .with_kernel(|batch| ascii_cased(batch, <[u8]>::to_ascii_lowercase)),
    Definition::new("upper", "upper(text)", (1, 1), returns::letters, |call| cased(call, upper))
        .with_kernel(|batch| ascii_cased(batch, <[u8]>::to_ascii_uppercase)),
    Definition::new("length", "length(text)", (1, 1), returns::int, |call| count(call.bytes(0)?.len()))
        .with_kernel(|batch| lengths(&batch.texts(0)?)),
    Definition::new("octet_length", "octet_length(text)", (1, 1), returns::int, |call| count(call.bytes(0)?.len())),
    Definition::new("bit_length", "bit_length(text)", (1, 1), returns::int, |call| {
        count(call.bytes(0)?.len().saturating_mul(8))
    }),
    Definition::new("char_length", "char_length(text)", (1, 1), returns::int, |call| {
        count(letters(call, 0)?.chars().count())
    })
    .with_kernel(|batch| lengths(&batch.texts(0).filter(StringArray::is_ascii)?)),
    Definition::new("elt", "elt(position, text, …)", (2, ANY), returns::letters, elt),
];

fn concat(call: &Call<'_>) -> Outcome {
    let mut whole = String::with_capacity(64);
    for at in 0..call.count() {
        let part = letters(call, at)?;
        call.allow(whole.len().saturating_add(part.len()))?;
        whole.push_str(&part);
    }
    made(call, whole)
}

/// Skips NULL arguments after the separator.
fn concat_ws(call: &Call<'_>) -> Outcome {
    let separator = letters(call, 0)?;
    let mut whole: Option<String> = None;
    for at in (1..call.count()).filter(|at| !call.any(*at).is_null()) {
        let part = letters(call, at)?;
        let length = whole.as_ref().map_or(0, |whole| whole.len().saturating_add(separator.len()));
        call.allow(length.saturating_add(part.len()))?;
        match &mut whole {
            Some(whole) => {
                whole.push_str(&separator);
                whole.push_str(&part);
            }
            None => whole = Some(part.into_owned()),
        }
    }
    made(call, whole.unwrap_or_default())
}

/// Clamps a negative count to 0.
fn non_negative(count: i64) -> usize {
    usize::try_from(count).unwrap_or(0)
}

/// Selects a part of a string.
trait Part: Fn(&str) -> &str {}
impl<F: Fn(&str) -> &str> Part for F {}

/// Tells the compiler that a closure's result borrows from its argument.
fn part<F: Fn(&str) -> &str>(select: F) -> Result<F, Stop> {
    Ok(select)
}

fn parts(batch: &Batch<'_>, select: impl Part) -> Option<ArrayRef> {
    batch.map_texts(|whole, out| {
        out.push_str(select(whole));
        Ok(())
    })
}

/// Splits a string after `count` characters, or at its end.
#[inline]
fn split_after(text: &str, count: usize) -> (&str, &str) {
    let end = count.min(text.len());
    match text.as_bytes()[..end].is_ascii() {
        true => text.split_at(end),
        false => text.split_at(text.char_indices().nth(count).map_or(text.len(), |(at, _)| at)),
    }
}

/// Positions start at 1. Negative positions count from the end.
fn substr(call: &Call<'_>) -> Result<impl Part + use<>, Stop> {
    let from = call.int(1)?;
    let length = if call.count() > 2 { non_negative(call.int(2)?) } else { usize::MAX };
    part(move |whole| {
        let characters = || i64::try_from(whole.chars().count()).unwrap_or(i64::MAX);
        let skipped = if from < 0 { characters().saturating_add(from) } else { from - 1 };
        usize::try_from(skipped).map_or("", |skipped| split_after(split_after(whole, skipped).1, length).0)
    })
}

/// Returns the text before the nth separator. A negative count returns the text after the nth separator from the end.
fn substring_index<'a>(call: &Call<'a>) -> Result<impl Part + use<'a>, Stop> {
    let (separator, wanted) = (letters(call, 1)?, call.int(2)?);
    let nth = non_negative(wanted.saturating_abs()).saturating_sub(1);
    part(move |whole| {
        let found = match (separator.as_bytes(), wanted) {
            ([], _) | (_, 0) => return "",
            ([byte], _) => {
                let mut found = whole.bytes().enumerate().filter(|(_, other)| other == byte).map(|(at, _)| at);
                if wanted > 0 { found.nth(nth) } else { found.nth_back(nth) }
            }
            // Overlapping separators are matched from the left, even for a negative count.
            _ => {
                let found = || whole.match_indices(separator.as_ref()).map(|(at, _)| at);
                let nth = if wanted > 0 { Some(nth) } else { found().count().checked_sub(nth + 1) };
                nth.and_then(|nth| found().nth(nth))
            }
        };
        found.map_or(whole, |at| if wanted > 0 { &whole[..at] } else { &whole[at + separator.len()..] })
    })
}

fn left(call: &Call<'_>) -> Result<impl Part + use<>, Stop> {
    let wanted = non_negative(call.int(1)?);
    part(move |whole| split_after(whole, wanted).0)
}

fn right(call: &Call<'_>) -> Result<impl Part + use<>, Stop> {
    let wanted = non_negative(call.int(1)?);
    part(move |whole| split_after(whole, whole.chars().count().saturating_sub(wanted)).1)
}

/// The lengths in bytes.
fn lengths(texts: &StringArray) -> Option<ArrayRef> {
    let lengths = texts.value_offsets().windows(2).map(|ends| i64::from(ends[1] - ends[0]));
    Some(Arc::new(Int64Array::new(lengths.collect(), texts.nulls().cloned())))
}

/// Input longer than the target length is truncated on the right, by both LPAD and RPAD.
fn pad(call: &Call<'_>, in_front: bool) -> Outcome {
    let (whole, length, padding) = (letters(call, 0)?, call.int(1)?, letters(call, 2)?);
    let length = usize::try_from(length).map_err(|_| Stop::Null)?;
    let present = whole.chars().count();
    if length <= present {
        return made(call, whole.chars().take(length).collect::<String>());
    }
    if padding.is_empty() {
        return Err(Stop::Null);
    }
    let missing = length - present;
    // Bound the result size using the widest character of the padding.
    let widest = padding.chars().map(char::len_utf8).max().unwrap_or(1);
    call.allow(missing.saturating_mul(widest).saturating_add(whole.len()))?;
    let mut padded: String = padding.chars().cycle().take(missing).collect();
    match in_front {
        true => padded.push_str(&whole),
        false => padded.insert_str(0, &whole),
    }
    made(call, padded)
}

fn space(call: &Call<'_>) -> Outcome {
    let length = non_negative(call.int(0)?);
    call.allow(length)?;
    made(call, " ".repeat(length))
}

fn repeat(call: &Call<'_>) -> Outcome {
    let (whole, times) = (letters(call, 0)?, non_negative(call.int(1)?));
    call.allow(whole.len().saturating_mul(times))?;
    match whole.is_empty() {
        true => made(call, ""),
        false => made(call, whole.repeat(times)),
    }
}

fn replace(call: &Call<'_>) -> Outcome {
    let (whole, part, by) = (letters(call, 0)?, letters(call, 1)?, letters(call, 2)?);
    if part.is_empty() {
        return made(call, whole);
    }
    if by.len() > part.len() {
        let found = whole.matches(part.as_ref()).count();
        call.allow(whole.len().saturating_add(found.saturating_mul(by.len() - part.len())))?;
    }
    made(call, whole.replace(part.as_ref(), &by))
}

/// Returns the string unchanged if the position is out of range.
fn insert(call: &Call<'_>) -> Outcome {
    let (whole, from, length, by) = (letters(call, 0)?, call.int(1)?, call.int(2)?, letters(call, 3)?);
    let present = whole.chars().count();
    let Some(from) = usize::try_from(from).ok().filter(|from| (1..=present).contains(from)) else {
        return made(call, whole);
    };
    call.allow(whole.len().saturating_add(by.len()))?;
    let removed = usize::try_from(length).unwrap_or(usize::MAX);
    let mut changed: String = whole.chars().take(from - 1).collect();
    changed.push_str(&by);
    changed.extend(whole.chars().skip((from - 1).saturating_add(removed)));
    made(call, changed)
}

fn reverse(call: &Call<'_>) -> Outcome {
    made(call, letters(call, 0)?.chars().rev().collect::<String>())
}

/// Strips the second argument, or spaces by default, from the selected ends.
fn trim<'a>(call: &Call<'a>, in_front: bool, behind: bool) -> Result<impl Part + use<'a>, Stop> {
    let what = if call.count() > 1 { letters(call, 1)? } else { " ".into() };
    part(move |mut rest| {
        while let Some(shorter) = rest.strip_prefix(what.as_ref()).filter(|_| in_front && !what.is_empty()) {
            rest = shorter;
        }
        while let Some(shorter) = rest.strip_suffix(what.as_ref()).filter(|_| behind && !what.is_empty()) {
            rest = shorter;
        }
        rest
    })
}

fn lower(c: char) -> char {
    c.to_lowercase().next().unwrap_or(c)
}

/// Converts a character to uppercase. A character whose uppercase form has several characters is left unchanged, so
/// that the string's length never changes.
fn upper(c: char) -> char {
    let mut capital = c.to_uppercase();
    match (capital.next(), capital.next()) {
        (Some(capital), None) => capital,
        _ => c,
    }
}

/// Converts case. Binary strings are returned unchanged.
fn cased(call: &Call<'_>, to: fn(char) -> char) -> Outcome {
    let whole = letters(call, 0)?;
    match is_binary(call) {
        true => made(call, whole),
        false => made(call, whole.chars().map(to).collect::<String>()),
    }
}

/// Converts a column of ASCII text in one pass.
fn ascii_cased(batch: &Batch<'_>, to: fn(&[u8]) -> Vec<u8>) -> Option<ArrayRef> {
    let texts = batch.texts(0).filter(StringArray::is_ascii)?;
    let offsets = texts.value_offsets();
    let (start, end) = (offsets[0], offsets[texts.len()]);
    let bytes = to(&texts.value_data()[start as usize..end as usize]);
    let offsets = OffsetBuffer::new(offsets.iter().map(|offset| offset - start).collect());
    Some(Arc::new(StringArray::new(offsets, bytes.into(), texts.nulls().cloned())))
}

fn elt(call: &Call<'_>) -> Outcome {
    let position = usize::try_from(call.int(0)?).ok().filter(|position| (1..call.count()).contains(position));
    let position = position.ok_or(Stop::Null)?;
    match call.value(position)? {
        Value::Text(text) if !is_binary(call) => Ok(Value::text(text.clone().into_owned())),
        _ => made(call, letters(call, position)?),
    }
}
