//! The shrinker: minimizes a failing statement while it still fails in the same way.

use super::case::Case;
use super::compare::Verdict;
use super::differences;
use super::report::group_of;
use super::runner::Runner;
use super::tree::{Dialect, NodeKind, Tree};

/// Maximum number of candidates tried per failure.
const TRIES_MAX: usize = 150;

/// Shrinks a failing case. Returns the smallest one found and its verdict.
pub async fn shrink(runner: &Runner, case: Case, verdict: Verdict) -> anyhow::Result<(Case, Verdict)> {
    let (mut smallest, mut found) = try_unordered(runner, case, verdict).await?;
    let mut tries = 0;
    let is_listed = |case: &Case, verdict: &Verdict| differences::listed(case, verdict).is_some();
    'smaller: loop {
        // Stop at a single construct with a known difference, because other values would add no information.
        if smallest.tree().constructs().len() <= 1 && is_listed(&smallest, &found) {
            break;
        }
        for candidate in candidates(&smallest, &found) {
            tries += 1;
            if tries > TRIES_MAX {
                break 'smaller;
            }
            let verdict = runner.judge(&candidate).await?;
            // Do not shrink an unexplained failure into a known difference, unless it already contained that
            // difference.
            let slips =
                is_listed(&candidate, &verdict) && !is_listed(&smallest, &found) && !is_part(&candidate, &smallest);
            if is_same_failure(&found, &verdict) && !slips {
                (smallest, found) = (candidate, verdict);
                continue 'smaller;
            }
        }
        break;
    }
    Ok((smallest, found))
}

/// Ignores row order if the case still fails without it. Ordered cases shrink less, because substituting a subquery
/// could leave the order underdetermined.
async fn try_unordered(runner: &Runner, case: Case, verdict: Verdict) -> anyhow::Result<(Case, Verdict)> {
    if let Case::Query { tree, ordered: true } = &case {
        let unordered = Case::Query { tree: tree.clone(), ordered: false };
        let found = runner.judge(&unordered).await?;
        if is_same_failure(&found, &verdict) {
            return Ok((unordered, found));
        }
    }
    Ok((case, verdict))
}

/// Whether `candidate` is a subtree of `of`, or has the same constructs with other values.
fn is_part(candidate: &Case, of: &Case) -> bool {
    let text = |case: &Case| case.tree().render(Dialect::Unum);
    candidate.tree().constructs() == of.tree().constructs() || text(of).contains(&text(candidate))
}

/// Whether two verdicts are the same kind of failure.
fn is_same_failure(one: &Verdict, other: &Verdict) -> bool {
    match (one, other) {
        (Verdict::UnumRefuses(one), Verdict::UnumRefuses(other)) | (Verdict::Broken(one), Verdict::Broken(other)) => {
            group_of(one) == group_of(other)
        }
        (Verdict::UnumOnly(one), Verdict::UnumOnly(other)) => group_of(one) == group_of(other),
        _ => std::mem::discriminant(one) == std::mem::discriminant(other),
    }
}

/// All one-step reductions, smallest first.
fn candidates(case: &Case, verdict: &Verdict) -> Vec<Case> {
    let differing = match verdict {
        Verdict::Wrong(mismatch) | Verdict::Shape(mismatch) => mismatch.key.as_ref().and_then(|key| key.parse().ok()),
        _ => None,
    };
    let mut candidates = case.framed_smaller(differing);
    let keeps_queries = matches!(case, Case::Query { ordered: true, .. });
    candidates.extend(cuts(case.tree(), keeps_queries).into_iter().map(|tree| case.with_tree(tree)));
    candidates.retain(|candidate| candidate.weight() < case.weight());
    candidates.sort_by_key(Case::weight);
    candidates
}

/// All one-step reductions of `tree`. `keeps_queries` forbids replacing a SELECT with a subquery.
fn cuts(tree: &Tree, keeps_queries: bool) -> Vec<Tree> {
    let mut cut = Vec::new();
    if tree.is_value() {
        cut.extend(["NULL", "0", "1", "'a'"].map(|text| Tree::Literal(text.into(), 'x')));
    }
    let Tree::Node(construct, sort, parts) = tree else { return cut };
    match sort {
        NodeKind::Value => cut.extend(nearest(parts, &Tree::is_value)),
        NodeKind::Optional => cut.push(Tree::words("")),
        NodeKind::Query if keeps_queries => {}
        NodeKind::Query => cut.extend(nearest(parts, &|tree| matches!(tree, Tree::Node(_, NodeKind::Query, _)))),
        NodeKind::List(_, min) if parts.len() > *min => {
            cut.extend((0..parts.len()).map(|position| {
                let mut parts = parts.clone();
                parts.remove(position);
                Tree::Node(construct, *sort, parts)
            }));
        }
        NodeKind::List(..) | NodeKind::Plain => {}
    }
    for (position, part) in parts.iter().enumerate() {
        cut.extend(cuts(part, keeps_queries).into_iter().map(|smaller| {
            let mut parts = parts.clone();
            parts[position] = smaller;
            Tree::Node(construct, *sort, parts)
        }));
    }
    cut
}

/// The outermost subtrees that match `wanted`.
fn nearest(parts: &[Tree], wanted: &impl Fn(&Tree) -> bool) -> Vec<Tree> {
    let mut found = Vec::new();
    for part in parts {
        match part {
            part if wanted(part) => found.push(part.clone()),
            Tree::Node(_, _, parts) => found.extend(nearest(parts, wanted)),
            _ => {}
        }
    }
    found
}
