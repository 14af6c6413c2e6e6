//! The call for the history.

use yakt_cluster::env::Env;
use yakt_metadata::{HistoryPage, HistoryQuery};

use super::{Client, ClientError};
use crate::http::history;

fn encoded(query: &HistoryQuery) -> String {
    let HistoryQuery { kind, name, action, caller, since, until, before, after, routine, limit } =
        query.clone();
    let pairs = [
        ("kind", kind),
        ("name", name),
        ("action", action),
        ("caller", caller),
        ("since", since.map(|it| it.to_string())),
        ("until", until.map(|it| it.to_string())),
        ("before", before.map(|it| it.to_string())),
        ("after", after.map(|it| it.to_string())),
        ("routine", Some(routine.to_string())),
        ("limit", limit.map(|it| it.to_string())),
    ];
    let given = pairs.into_iter().filter_map(|(name, value)| Some((name, value?)));
    form_urlencoded::Serializer::new(String::new()).extend_pairs(given).finish()
}

impl<E: Env> Client<E> {
    /// One page of the latest changes, with their callers and the former values.
    pub async fn history(&self, query: &HistoryQuery) -> Result<HistoryPage, ClientError> {
        self.request(history::GET_HISTORY.with_query(encoded(query))).await
    }
}
