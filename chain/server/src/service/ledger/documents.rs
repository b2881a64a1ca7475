//! Reads of documents, with or without shards. Every shard has every collection, and some of its documents.

use futures_util::future::try_join_all;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tensor_chain::document::document_key;
use tensor_chain::replicated::TokenScope;
use tensor_chain::{Height, TensorChain, VectorError};
use tensor_client::answers::documents::{self as answers, record_key};
use tensor_client::at::At;
use tensor_client::wire::{self, When};
use tensor_shards::cut::Cut;
use tensor_shards::map::{ROOT, ShardId};

use super::calls::{self, Question};
use super::merge::{Candidate, Ranking, Row};
use super::{View, shards_of};
use crate::service::refusal::Refusal;
use crate::service::{Consistency, ReadPoint, Service, scope};

/// A read of one chain.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Read {
    Collection(String),
    /// Those that a token with these prefixes may see.
    Collections {
        counts: bool,
        scope: Option<Vec<String>>,
    },
    Search {
        name: String,
        search: wire::DocumentSearch,
        is_merged: bool,
    },
    List(String, wire::DocumentSelection),
    Count(String, Value),
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Reply {
    Collections(Vec<wire::Collection>),
    Results(Vec<Vec<wire::Document>>),
    Candidates(wire::Collection, Vec<Vec<Candidate<wire::Document>>>),
    Page(wire::DocumentPage),
    Count(u64),
}

impl Read {
    /// Runs on the service's own chain, which has reached `point`. Returns the height that it read.
    pub(crate) async fn answer_here(
        self,
        service: &Service,
        point: ReadPoint,
        at: Option<At>,
    ) -> Result<(u64, Reply), Refusal> {
        let uses_index = !matches!(self, Self::Collection(_) | Self::Collections { counts: false, .. });
        let answer = move |chain: &TensorChain| {
            let height = at.map_or(Ok(point.height), |at| at.height(chain)).map_err(VectorError::from)?;
            Ok::<_, answers::Error>((height.0, self.answer(chain, height)?))
        };
        match uses_index {
            true => service.search_index(answer).await,
            false => Ok(service.look_up(move |chain| Ok(answer(chain))).await??),
        }
    }

    fn answer(self, chain: &TensorChain, at: Height) -> Result<Reply, answers::Error> {
        Ok(match self {
            Self::Collection(name) => Reply::Collections(vec![answers::collection(chain, &name, at)?]),
            Self::Collections { counts, scope } => {
                let scope = scope.map(TokenScope::new);
                let is_wanted = |key: &str| {
                    scope.as_ref().is_none_or(|scope| scope.as_ref().is_some_and(|scope| scope.covers(key)))
                };
                Reply::Collections(answers::collections(chain, at, counts, is_wanted)?)
            }
            Self::Search { name, search, is_merged: false } => {
                Reply::Results(answers::search(chain, &name, &search, at)?.results)
            }
            Self::Search { name, search, .. } => {
                let (collection, found) =
                    (answers::collection(chain, &name, at)?, answers::search(chain, &name, &search, at)?);
                let bound = |(mut ranking, found): (Ranking, Vec<wire::Document>)| {
                    let candidate = |document: wire::Document| {
                        let row = Row::Key(document_key(&name, &document.id).unwrap_or_default());
                        ranking.candidate((chain, at), row, document.score.unwrap_or_default(), document)
                    };
                    found.into_iter().map(candidate).collect::<Result<Vec<_>, _>>()
                };
                let candidates = rankings(&search, &collection)?.into_iter().zip(found.results).map(bound);
                let candidates = candidates.collect::<Result<_, _>>()?;
                Reply::Candidates(collection, candidates)
            }
            Self::List(name, selection) => Reply::Page(answers::list(chain, &name, &selection, at)?),
            Self::Count(name, filter) => Reply::Count(answers::count(chain, &name, &filter, at)?),
        })
    }
}

fn rankings(
    search: &wire::DocumentSearch,
    collection: &wire::Collection,
) -> Result<Vec<Ranking>, answers::Error> {
    let metric = search.metric.unwrap_or(collection.metric).into();
    Ok(answers::vectors(search, collection)?.into_iter().map(|query| Ranking::new(query, metric)).collect())
}

/// The replies of the shards that a view names.
struct Replies {
    at: When,
    /// Their state, if they are all shards of a sharded cluster.
    cut: Option<Cut>,
    replies: Vec<(Option<ShardId>, Reply)>,
}

async fn ask(service: &Service, read: Read, view: &View) -> Result<Replies, Refusal> {
    match &read {
        Read::Collections { .. } => {}
        Read::Collection(name) | Read::Search { name, .. } | Read::List(name, _) | Read::Count(name, _) => {
            scope::check(&record_key(name)?)?
        }
    }
    let of_one = |shard, (height, reply)| Replies {
        at: When::Height(height),
        cut: None,
        replies: vec![(shard, reply)],
    };
    let Some(sharding) = service.sharded() else {
        let (at, point) = (view.at_in(service, ROOT)?, service.read_point(view.consistency).await?);
        return Ok(of_one(None, read.answer_here(service, point, at).await?));
    };
    let ask = |shard, at, consistency| {
        let question = Question::Documents { read: read.clone(), at, consistency };
        async move { Ok::<_, Refusal>((shard, calls::ask::<(u64, Reply)>(sharding, shard, &question).await?)) }
    };
    if let Some(shard) = view.shard {
        return Ok(of_one(Some(shard), ask(shard, view.at_in(service, shard)?, view.consistency).await?.1));
    }
    let cut = view.cut(service, sharding).await?;
    let asking = shards_of(&cut)
        .into_iter()
        .map(|(shard, height)| ask(shard, Some(At::Height(height.0)), Consistency::Linearizable));
    let replies = try_join_all(asking.collect::<Vec<_>>()).await?.into_iter();
    let replies = replies.map(|(shard, (_, reply))| (Some(shard), reply)).collect();
    Ok(Replies { at: When::Time(cut.to_string()), cut: Some(cut), replies })
}

fn wrong_reply() -> Refusal {
    calls::failed("a shard has answered another question")
}

pub(crate) async fn collection(
    service: &Service,
    name: &str,
    view: &View,
) -> Result<wire::Collection, Refusal> {
    merged(ask(service, Read::Collection(name.to_owned()), view).await?)?.pop().ok_or_else(wrong_reply)
}

pub(crate) async fn collections(
    service: &Service,
    counts: bool,
    view: &View,
) -> Result<Vec<wire::Collection>, Refusal> {
    let scope = scope::current().map(|scope| scope.prefixes().to_vec());
    merged(ask(service, Read::Collections { counts, scope }, view).await?)
}

/// The first shard's collections, with the documents of all.
fn merged(Replies { replies, .. }: Replies) -> Result<Vec<wire::Collection>, Refusal> {
    let mut all = Vec::<wire::Collection>::new();
    for (_, reply) in replies {
        let Reply::Collections(collections) = reply else { return Err(wrong_reply()) };
        for collection in collections {
            match all.binary_search_by(|known| known.name.cmp(&collection.name)) {
                Ok(at) => all[at].documents = all[at].documents.zip(collection.documents).map(|(a, b)| a + b),
                Err(at) => all.insert(at, collection),
            }
        }
    }
    Ok(all)
}

pub(crate) async fn search(
    service: &Service,
    name: &str,
    search: &wire::DocumentSearch,
    view: &View,
) -> Result<wire::NearDocuments, Refusal> {
    let is_merged = service.sharded().is_some() && view.shard.is_none();
    let read = Read::Search { name: name.to_owned(), search: search.clone(), is_merged };
    let Replies { at, cut, replies } = ask(service, read, view).await?;
    let (mut described, mut found) = (None, Vec::from_iter(search.vectors.iter().map(|_| Vec::new())));
    for reply in replies {
        match reply {
            (shard, Reply::Results(mut results)) => {
                results.iter_mut().flatten().for_each(|document| document.shard = shard);
                return Ok(at.of_results(results));
            }
            (Some(shard), Reply::Candidates(collection, candidates)) => {
                described = Some(collection);
                found
                    .iter_mut()
                    .zip(candidates)
                    .for_each(|(all, own)| all.extend(own.into_iter().map(|one| (shard, one))));
            }
            _ => return Err(wrong_reply()),
        }
    }
    let ((collection, cut), sharding) = described.zip(cut).zip(service.sharded()).ok_or_else(wrong_reply)?;
    let mut results = Vec::new();
    for (ranking, found) in rankings(search, &collection)?.into_iter().zip(found) {
        results.push(ranking.merge((service, sharding), &cut, found, search.k).await?);
    }
    Ok(at.of_results(results))
}

pub(crate) async fn list(
    service: &Service,
    name: &str,
    selection: &wire::DocumentSelection,
    view: &View,
) -> Result<wire::DocumentPage, Refusal> {
    let Replies { at, replies, .. } =
        ask(service, Read::List(name.to_owned(), selection.clone()), view).await?;
    let (mut documents, mut end) = (Vec::new(), None::<String>);
    for (shard, reply) in replies {
        let Reply::Page(mut page) = reply else { return Err(wrong_reply()) };
        page.documents.iter_mut().for_each(|document| document.shard = shard);
        documents.append(&mut page.documents);
        // A shard with more may have some that sort before the other shards' later ones.
        end = end.into_iter().chain(page.next).min();
    }
    documents.retain(|document| end.as_ref().is_none_or(|end| document.id <= *end));
    documents.sort_unstable_by(|a, b| a.id.cmp(&b.id));
    let more = end.is_some() || documents.len() > selection.page_len();
    documents.truncate(selection.page_len());
    let next = documents.last().filter(|_| more).map(|last| last.id.clone());
    Ok(at.of_page(documents, next))
}

pub(crate) async fn count(
    service: &Service,
    name: &str,
    filter: Value,
    view: &View,
) -> Result<wire::DocumentCount, Refusal> {
    let Replies { at, replies, .. } = ask(service, Read::Count(name.to_owned(), filter), view).await?;
    let counts = replies
        .into_iter()
        .map(|(_, reply)| if let Reply::Count(count) = reply { Ok(count) } else { Err(wrong_reply()) });
    Ok(at.of_count(counts.sum::<Result<_, _>>()?))
}
