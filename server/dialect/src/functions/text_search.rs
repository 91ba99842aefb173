//! String search functions: positions, list membership, LIKE and regular expressions.
//!
//! Strings compare bytewise; COLLATE is applied to the arguments. Regular expressions use the `regex` crate, which,
//! unlike MySQL, supports neither lookaround nor backreferences.

use std::cmp::Ordering;
use std::ops::Range;
use std::sync::Arc;

use arrow::array::{ArrayRef, StringArray};
use memchr::memmem;
use regex::{Captures, Regex};

use crate::functions::definition::{ANY, Call, Definition, Outcome, Stop, some};
use crate::functions::kernel::Batch;
use crate::functions::letters::{count, is_binary, letters, made};
use crate::functions::returns;
use crate::running::is_over;
use crate::value::{Number, Value};

pub(crate) static FUNCTIONS: &[Definition] = &[
    Definition::new("instr", "instr(text, substring)", (2, 2), returns::int, |call| located(call, 1, 0, 1)),
    Definition::new("locate", "locate(substring, text[, from])", (2, 3), returns::int, locate),
    Definition::new("field", "field(value, value, …)", (2, ANY), returns::int, field),
    Definition::new("find_in_set", "find_in_set(text, list)", (2, 2), returns::int, find_in_set),
    Definition::new("strcmp", "strcmp(text, text)", (2, 2), returns::int, strcmp),
    Definition::new("like", "text LIKE pattern ESCAPE escape", (2, 3), returns::bool, like).with_kernel(likes),
    Definition::new("regexp_like", "regexp_like(text, pattern[, flags])", (2, 3), returns::bool, regexp_like),
    Definition::new(
        "regexp_instr",
        "regexp_instr(text, pattern[, from[, occurrence[, return_end[, flags]]]])",
        (2, 6),
        returns::int,
        regexp_instr,
    ),
    Definition::new(
        "regexp_substr",
        "regexp_substr(text, pattern[, from[, occurrence[, flags]]])",
        (2, 5),
        returns::text,
        regexp_substr,
    ),
    Definition::new(
        "regexp_replace",
        "regexp_replace(text, pattern, replacement[, from[, occurrence[, flags]]])",
        (3, 6),
        returns::text,
        regexp_replace,
    ),
];

fn locate(call: &Call<'_>) -> Outcome {
    if call.count() == 2 {
        return located(call, 0, 1, 1);
    }
    let from = call.int(2)?;
    call.value(0)?;
    // Nothing matches past the last character, not even the empty string.
    let characters = letters(call, 1)?.chars().count();
    match usize::try_from(from) {
        Ok(from @ 1..) if from > characters => count(0),
        _ => located(call, 0, 1, from),
    }
}

/// Returns the 1-based position of argument `part` in argument `whole`, or 0 if it is absent. Counts bytes if `whole`
/// is binary, and characters otherwise, even if `part` is binary.
fn located(call: &Call<'_>, part: usize, whole: usize, from: i64) -> Outcome {
    let skipped = usize::try_from(from).ok().and_then(|from| from.checked_sub(1));
    if matches!(call.value(whole)?, Value::Bytes(_)) {
        let (part, whole) = (call.bytes(part)?, call.bytes(whole)?);
        let found = skipped.and_then(|start| found_at(&whole, &part, start));
        return count(found.map_or(0, |at| at + 1));
    }
    let (part, whole) = (call.bytes(part)?, call.text(whole)?);
    let start = skipped.and_then(|skipped| offset(&whole, skipped));
    let found = start.and_then(|start| found_at(whole.as_bytes(), &part, start));
    count(found.map_or(0, |at| position(&whole, at)))
}

/// Returns the byte offset of the first occurrence of `part` at or after `start`.
fn found_at(whole: &[u8], part: &[u8], start: usize) -> Option<usize> {
    memmem::find(whole.get(start..)?, part).map(|at| start + at)
}

/// Converts a character index to a byte offset. The end of the string is a valid index.
fn offset(text: &str, characters: usize) -> Option<usize> {
    text.char_indices().map(|(at, _)| at).chain([text.len()]).nth(characters)
}

/// Converts a byte offset to a 1-based character position.
fn position(text: &str, byte: usize) -> usize {
    text.get(..byte).map_or(0, |before| before.chars().count() + 1)
}

/// Returns the 1-based position of the first argument among the others. Compares as numbers if all are numbers, as
/// strings if all are strings, and otherwise as doubles.
fn field(call: &Call<'_>) -> Outcome {
    if call.any(0).is_null() {
        return count(0);
    }
    let is_number =
        |value: &Value<'_>| matches!(value, Value::Int(_) | Value::UInt(_) | Value::Decimal(_) | Value::Double(_));
    let mut given = call.args.iter().filter(|value| !value.is_null());
    let equal: fn(&Value<'_>, &Value<'_>) -> Option<bool> = if given.clone().all(is_number) {
        |a, b| Some(a.to_number()?.compare(b.to_number()?) == Ordering::Equal)
    } else if !given.any(is_number) {
        |a, b| Some(a.to_bytes()? == b.to_bytes()?)
    } else {
        |a, b| {
            let (a, b) = (Number::Double(a.to_f64()?), Number::Double(b.to_f64()?));
            Some(a.compare(b) == Ordering::Equal)
        }
    };
    let wanted = call.value(0)?;
    let found = call.args.iter().skip(1).position(|value| equal(wanted, value) == Some(true));
    count(found.map_or(0, |at| at + 1))
}

fn find_in_set(call: &Call<'_>) -> Outcome {
    let (wanted, list) = (letters(call, 0)?, letters(call, 1)?);
    if list.is_empty() {
        return count(0);
    }
    count(list.split(',').position(|one| one == wanted).map_or(0, |at| at + 1))
}

fn strcmp(call: &Call<'_>) -> Outcome {
    let (a, b) = (call.bytes(0)?, call.bytes(1)?);
    Ok(Value::Int(a.cmp(&b) as i64))
}

/// Unless escaped, `%` matches any string and `_` matches any character.
fn like(call: &Call<'_>) -> Outcome {
    let (text, pattern) = (letters(call, 0)?, letters(call, 1)?);
    Ok(Value::bool(is_like(&text, &pattern, escape(call)?)))
}

fn escape(call: &Call<'_>) -> Result<Option<char>, Stop> {
    Ok(if call.count() > 2 { letters(call, 2)?.chars().next() } else { Some('\\') })
}

/// Arrow searches directly for a pattern that is plain text with `%` at its ends.
fn likes(batch: &Batch<'_>) -> Option<ArrayRef> {
    let (texts, pattern, escape) = (batch.texts(0)?, batch.constants.text(1).ok()?, escape(batch.constants).ok()?);
    let has_escapes = escape.is_some_and(|escape| pattern.contains(escape));
    let is_plain = !pattern.trim_matches('%').contains(['%', '_', '\\']) && !pattern.contains("%%");
    (is_plain && !has_escapes && !is_binary(batch.constants)).then_some(())?;
    Some(Arc::new(arrow::compute::like(&texts, &StringArray::new_scalar(pattern)).ok()?))
}

/// A token of a LIKE pattern.
enum Part {
    Exactly(char),
    One,
    Any,
}

/// Splits a pattern into its first token and the remainder.
fn first_part(pattern: &str, escape: Option<char>) -> Option<(Part, &str)> {
    let mut rest = pattern.chars();
    let part = match rest.next()? {
        // A trailing escape character matches itself.
        c if Some(c) == escape => Part::Exactly(rest.next().unwrap_or(c)),
        '%' => Part::Any,
        '_' => Part::One,
        c => Part::Exactly(c),
    };
    Some((part, rest.as_str()))
}

/// Backtracking attempts between cancellation checks. Each attempt may scan the whole pattern.
const ATTEMPTS_PER_CANCEL_CHECK: u32 = 1024;

/// Whether `text` matches a LIKE pattern.
pub(crate) fn is_like(mut text: &str, mut pattern: &str, escape: Option<char>) -> bool {
    // One backtrack point suffices: the latest `%` can absorb anything that an earlier one could.
    let mut way_back: Option<(&str, &str)> = None;
    let mut ways = 0;
    loop {
        let mut left = text.chars();
        let goes_on = match (first_part(pattern, escape), left.next()) {
            (Some((Part::Any, behind)), _) => {
                if behind.is_empty() {
                    return true;
                }
                way_back = Some((text, behind));
                pattern = behind;
                continue;
            }
            (None, None) => return true,
            (Some((Part::One, behind)), Some(_)) => Some(behind),
            (Some((Part::Exactly(wanted), behind)), Some(c)) if wanted == c => Some(behind),
            _ => None,
        };
        if let Some(behind) = goes_on {
            (text, pattern) = (left.as_str(), behind);
            continue;
        }
        let Some((from, behind)) = way_back else { return false };
        ways += 1;
        if ways % ATTEMPTS_PER_CANCEL_CHECK == 0 && is_over() {
            return false;
        }
        let mut longer = from.chars();
        if longer.next().is_none() {
            return false;
        }
        (text, pattern) = (longer.as_str(), behind);
        if let Some((Part::Exactly(wanted), _)) = first_part(pattern, escape) {
            let Some(at) = text.find(wanted) else { return false };
            text = &text[at..];
        }
        way_back = Some((text, pattern));
    }
}

/// Calls `with` on the pattern in the second argument, compiled with the optional flags at index `flags`.
fn with_regex<T>(call: &Call<'_>, flags: usize, with: impl FnOnce(&Regex) -> T) -> Result<T, Stop> {
    let pattern = call.text(1)?;
    if call.count() <= flags {
        return call.with_regex(&pattern, with);
    }
    let (mut any_case, mut set) = (false, String::new());
    for flag in call.text(flags)?.chars() {
        match flag {
            // If both `c` and `i` are given, the last one wins.
            'c' => any_case = false,
            'i' => any_case = true,
            'm' => set.push('m'),
            'n' => set.push('s'),
            // Unix line endings are already the default.
            'u' => {}
            _ => return Err(Stop::error(format!("Incorrect arguments to {}", call.name))),
        }
    }
    if any_case {
        set.push('i');
    }
    match set.is_empty() {
        true => call.with_regex(&pattern, with),
        false => call.with_regex(&format!("(?{set}){pattern}"), with),
    }
}

fn regexp_like(call: &Call<'_>) -> Outcome {
    let text = call.text(0)?;
    with_regex(call, 2, |regex| Value::bool(regex.is_match(&text)))
}

/// Converts the optional 1-based start position in argument `at` to a byte offset.
fn search_start(call: &Call<'_>, text: &str, at: usize) -> Result<usize, Stop> {
    if call.count() <= at {
        return Ok(0);
    }
    let from = usize::try_from(call.int(at)?).ok().and_then(|from| from.checked_sub(1));
    from.and_then(|from| offset(text, from))
        .ok_or_else(|| Stop::error("Index out of bounds in regular expression search."))
}

/// Returns the byte range of the given 1-based occurrence.
fn nth_match(regex: &Regex, text: &str, start: usize, occurrence: i64) -> Option<Range<usize>> {
    let wanted = usize::try_from(occurrence.max(1)).ok()?;
    all_matches(regex, text, start).nth(wanted - 1)
}

/// Iterates over matches at or after `start`. Anchors such as `^` still see the preceding text.
fn all_matches(regex: &Regex, text: &str, start: usize) -> impl Iterator<Item = Range<usize>> {
    let mut next = Some(start);
    std::iter::from_fn(move || {
        let found = regex.find_at(text, next.filter(|next| *next <= text.len())?)?;
        next = match found.is_empty() {
            false => Some(found.end()),
            // Advance by one character after an empty match, or it would match again.
            true => text.get(found.end()..)?.chars().next().map(|c| found.end() + c.len_utf8()),
        };
        Some(found.range())
    })
}

fn number_or(call: &Call<'_>, at: usize, default: i64) -> Result<i64, Stop> {
    if call.count() > at { call.int(at) } else { Ok(default) }
}

fn regexp_instr(call: &Call<'_>) -> Outcome {
    let text = call.text(0)?;
    let start = search_start(call, &text, 2)?;
    let (occurrence, behind) = (number_or(call, 3, 1)?, number_or(call, 4, 0)?);
    let found = with_regex(call, 5, |regex| nth_match(regex, &text, start, occurrence))?;
    count(found.map_or(0, |range| position(&text, if behind == 1 { range.end } else { range.start })))
}

fn regexp_substr(call: &Call<'_>) -> Outcome {
    let text = call.text(0)?;
    let (start, occurrence) = (search_start(call, &text, 2)?, number_or(call, 3, 1)?);
    let found = with_regex(call, 4, |regex| nth_match(regex, &text, start, occurrence))?;
    Ok(Value::text(some(text.get(some(found)?))?.to_owned()))
}

fn regexp_replace(call: &Call<'_>) -> Outcome {
    let (text, by) = (call.text(0)?, call.text(2)?);
    let (start, occurrence) = (search_start(call, &text, 3)?, number_or(call, 4, 0)?);
    let changed = with_regex(call, 5, |regex| {
        let mut changed = String::new();
        let mut copied = 0;
        for (number, range) in (1_i64..).zip(all_matches(regex, &text, start)) {
            if occurrence > 0 && number != occurrence {
                continue;
            }
            changed.push_str(text.get(copied..range.start).unwrap_or_default());
            // Finding the groups is much slower than finding the match.
            match by.contains(['$', '\\']) {
                true => push_replacement(&by, &some(regex.captures_at(&text, range.start))?, &mut changed)?,
                false => changed.push_str(&by),
            }
            call.allow(changed.len())?;
            copied = range.end;
            if number == occurrence {
                break;
            }
        }
        changed.push_str(text.get(copied..).unwrap_or_default());
        Ok(changed)
    })??;
    call.allow(changed.len())?;
    made(call, changed)
}

/// Appends the replacement `by` to `out`. `$2` expands to group 2, and `\` escapes the next character.
fn push_replacement(by: &str, captures: &Captures<'_>, out: &mut String) -> Result<(), Stop> {
    let mut rest = by.chars();
    while let Some(c) = rest.next() {
        match c {
            '\\' => out.extend(rest.next()),
            '$' => {
                let mut group: Option<usize> = None;
                // Consume digits as long as they form a valid group number.
                while let Some(digit) = rest.clone().next().and_then(|c| c.to_digit(10)) {
                    let longer = group.unwrap_or(0).saturating_mul(10).saturating_add(digit as usize);
                    if group.is_some() && longer >= captures.len() {
                        break;
                    }
                    group = Some(longer);
                    rest.next();
                }
                match group {
                    None => return Err(Stop::error("A capture group has an invalid name.")),
                    Some(group) if group >= captures.len() => {
                        return Err(Stop::error("Index out of bounds in regular expression search."));
                    }
                    Some(group) => out.push_str(captures.get(group).map_or("", |found| found.as_str())),
                }
            }
            c => out.push(c),
        }
    }
    Ok(())
}
