//! Helpers for requests with many items.

use std::collections::BTreeSet;

use futures_util::StreamExt;

/// The number of items of one request that are proposed at the same time.
const ITEMS_IN_FLIGHT: usize = 128;

/// The outputs of `work` for all `items`, in order. Several items are under way at the same time.
pub(super) fn each<T, F: Future>(
    items: Vec<T>,
    work: impl FnMut(T) -> F,
) -> impl Future<Output = Vec<F::Output>> {
    futures_util::stream::iter(items).map(work).buffered(ITEMS_IN_FLIGHT).collect()
}

/// The keys that occur more than once.
pub(super) fn repeated<K: Ord>(keys: impl Iterator<Item = K>) -> BTreeSet<K> {
    let mut seen = BTreeSet::new();
    keys.filter_map(|key| seen.replace(key)).collect()
}

/// Keeps only the first item with each key. Returns the [`repeated`] keys.
pub(super) fn remove_repeats<T, K: Ord>(items: &mut Vec<T>, key: impl Fn(&T) -> K) -> BTreeSet<K> {
    let twice = repeated(items.iter().map(&key));
    let mut seen = BTreeSet::new();
    items.retain(|item| seen.insert(key(item)));
    twice
}

/// The outputs of `work` for the items of all `groups`, in the same groups.
pub(super) async fn each_in_groups<K: Clone, T, F: Future>(
    groups: Vec<(K, Vec<T>)>,
    mut work: impl FnMut(K, T) -> F,
) -> Vec<(K, Vec<F::Output>)> {
    let (mut sizes, mut items) = (Vec::new(), Vec::new());
    for (key, group) in groups {
        sizes.push((key.clone(), group.len()));
        items.extend(group.into_iter().map(|item| (key.clone(), item)));
    }
    let mut outputs = each(items, move |(key, item)| work(key, item)).await.into_iter();
    sizes.into_iter().map(|(key, size)| (key, outputs.by_ref().take(size).collect())).collect()
}
