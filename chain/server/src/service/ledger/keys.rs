//! Reads one key, and lists keys.

use futures_util::future::try_join_all;
use serde::{Deserialize, Serialize};
use tensor_chain::{Height, TensorChain};
use tensor_client::answers;
use tensor_client::at::At;
use tensor_client::wire;
use tensor_shards::map::ROOT;

use super::calls::{self, Question};
use super::{View, shards_of};
use crate::service::access::is_writer;
use crate::service::lanes::Lane;
use crate::service::refusal::Refusal;
use crate::service::{Consistency, ReadPoint, Service, scope};
use crate::upstream::foreign_keys::is_in_all_shards;

/// Most keys of one page.
pub(crate) const MAX_PAGE: usize = 1_000;
/// Bytes of keys from which on a page is full.
const FULL_PAGE_BYTES: usize = 1 << 20;

/// A read of a key in one chain.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct KeyQuery {
    pub(crate) key: String,
    #[serde(with = "calls::at")]
    pub(crate) at: Option<At>,
    pub(crate) consistency: Consistency,
    as_vector: bool,
}

/// What a key held.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct KeyRead {
    pub(crate) point: ReadPoint,
    /// Height of the block that wrote the value. `None` if the key is absent.
    pub(crate) written: Option<u64>,
    /// Travels beside the JSON.
    #[serde(skip)]
    pub(crate) value: Vec<u8>,
    /// The components, if they were asked for and the value is a vector.
    pub(crate) vector: Option<Vec<f32>>,
}

impl KeyRead {
    /// The value, and the height of the block that wrote it.
    pub(crate) fn found(self) -> Option<(Height, Vec<u8>)> {
        self.written.map(|written| (Height(written), self.value))
    }
}

/// Reads a key in its shard. A linearizable read of the latest value waits while a transaction has it locked.
pub(crate) async fn read(
    service: &Service,
    key: &str,
    view: &View,
    as_vector: bool,
) -> Result<KeyRead, Refusal> {
    scope::check(key)?;
    let shard = view.shard.filter(|_| is_in_all_shards(key)).or_else(|| service.shard_of(key));
    let at = view.at_in(service, shard.unwrap_or(ROOT))?;
    let query = KeyQuery { key: key.to_owned(), at, consistency: view.consistency, as_vector };
    match service.sharded().zip(shard) {
        None => read_here(service, service.read_point(view.consistency).await?, query).await,
        Some((sharding, shard)) => {
            let question = Question::Key(query);
            let _place =
                if is_writer() { None } else { Some(service.lanes.enter(Lane::ShardValues, 1).await?) };
            let (read, value) = Box::pin(calls::ask_with_bytes(sharding, shard, &question, &[])).await?;
            Ok(KeyRead { value: value.into(), ..read })
        }
    }
}

/// Reads a key in the service's own chain, which has reached `point`.
pub(crate) async fn read_here(
    service: &Service,
    point: ReadPoint,
    KeyQuery { key, at, as_vector, .. }: KeyQuery,
) -> Result<KeyRead, Refusal> {
    let question = move |chain: &TensorChain| {
        let height = at.map_or(Ok(point.height), |at| at.height(chain))?;
        let found = chain.get_with_height(&key, height)?;
        Ok((height, found, as_vector.then(|| chain.get_vector(&key, Some(height)))))
    };
    let (height, found, vector) = match (at, as_vector) {
        (None, false) => service.read_inline(question).await?,
        // What a key held earlier is read from its block.
        _ => service.look_up(question).await?,
    };
    let (written, value) = found.map(|(written, value)| (written.0, value)).unzip();
    let vector = vector.transpose()?.flatten().map(|stored| stored.values);
    Ok(KeyRead { point: ReadPoint { height, ..point }, written, value: value.unwrap_or_default(), vector })
}

/// Which keys to list.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct KeyRange {
    pub(crate) prefix: String,
    pub(crate) after: Option<String>,
    /// At most [`MAX_PAGE`] are returned.
    pub(crate) limit: usize,
    /// Whether documents may be left out.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) skips_documents: bool,
}

/// Lists one page of the keys that the token may see, ascending. The point is `None` if they are from all shards.
pub(crate) async fn list(
    service: &Service,
    range: KeyRange,
    view: &View,
) -> Result<(Option<ReadPoint>, wire::Keys), Refusal> {
    let mut prefixes = scope::narrow(range.prefix.clone())?.into_iter().peekable();
    loop {
        let range = KeyRange { prefix: prefixes.next().unwrap_or_default(), ..range.clone() };
        let (point, mut found) = list_prefix(service, range, view).await?;
        found.more |= prefixes.peek().is_some();
        if !found.keys.is_empty() || prefixes.peek().is_none() {
            return Ok((point, found));
        }
    }
}

async fn list_prefix(
    service: &Service,
    range: KeyRange,
    view: &View,
) -> Result<(Option<ReadPoint>, wire::Keys), Refusal> {
    let of_one = |(point, keys)| (Some(point), keys);
    let Some(sharding) = service.sharded() else {
        let at = view.at_in(service, ROOT)?;
        return list_here(service, service.read_point(view.consistency).await?, range, at).await.map(of_one);
    };
    let question = |at, consistency| Question::List { range: range.clone(), at, consistency };
    if let Some(shard) = view.shard {
        let question = question(view.at_in(service, shard)?, view.consistency);
        return calls::ask(sharding, shard, &question).await.map(of_one);
    }
    let cut = view.cut(service, sharding).await?;
    let pages = shards_of(&cut).into_iter().map(|(shard, height)| {
        let question = question(Some(At::Height(height.0)), Consistency::Linearizable);
        async move { calls::ask::<(ReadPoint, wire::Keys)>(sharding, shard, &question).await }
    });
    let pages = try_join_all(pages).await?.into_iter().map(|(_, page)| page).collect();
    Ok((None, wire::Keys { token: Some(cut.to_string()), ..merged(pages, range.limit) }))
}

/// Lists keys of the service's own chain, which has reached `point`.
pub(crate) async fn list_here(
    service: &Service,
    point: ReadPoint,
    KeyRange { prefix, after, limit, skips_documents }: KeyRange,
    at: Option<At>,
) -> Result<(ReadPoint, wire::Keys), Refusal> {
    let page = service.look_up(move |chain| {
        let height = at.map_or_else(|| Ok(chain.height()), |at| at.height(chain))?;
        let list = if skips_documents { TensorChain::list_skipping_documents } else { TensorChain::list_at };
        let limit = limit.clamp(1, MAX_PAGE);
        Ok(answers::key_page(list(chain, &prefix, after.as_deref(), limit + 1, height)?, limit, height))
    });
    let page = shortened(page.await?, limit);
    Ok((ReadPoint { height: Height(page.height), ..point }, page))
}

/// One page from a page of each shard.
fn merged(pages: Vec<wire::Keys>, limit: usize) -> wire::Keys {
    // A shard with more keys may have some that sort before the other shards' later ones.
    let end = pages.iter().filter(|page| page.more).filter_map(|page| page.keys.last()).min().cloned();
    let mut keys: Vec<String> = pages.into_iter().flat_map(|page| page.keys).collect();
    keys.retain(|key| end.as_ref().is_none_or(|end| key <= end));
    keys.sort_unstable();
    // The codebook and the contract are in every shard.
    keys.dedup();
    shortened(wire::Keys { height: 0, keys, more: end.is_some(), token: None }, limit)
}

fn shortened(mut page: wire::Keys, limit: usize) -> wire::Keys {
    let mut bytes = 0;
    let fits = page.keys.iter().take(limit.clamp(1, MAX_PAGE)).take_while(|key| {
        let is_full = bytes >= FULL_PAGE_BYTES;
        bytes += key.len();
        !is_full
    });
    let count = fits.count();
    page.more |= count < page.keys.len();
    page.keys.truncate(count);
    page
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_merged_page_ends_where_a_shard_may_have_more() {
        let page = |keys: &str, more| wire::Keys {
            height: 0,
            keys: keys.chars().map(String::from).collect(),
            more,
            token: None,
        };
        assert_eq!(merged(vec![page("ac", true), page("abd", false)], 9), page("abc", true));
        assert_eq!(merged(vec![page("ac", false), page("abd", false)], 4), page("abcd", false));
        assert_eq!(merged(vec![page("ac", false), page("", false), page("b", false)], 2), page("ab", true));
    }
}
