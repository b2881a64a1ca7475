//! Tests of the choice of the next node and of when a request ends.

use std::assert_matches;

use super::*;

fn said(problem: Problem) -> AttemptError {
    AttemptError::Problem { endpoint: "there".into(), problem, cause: None }
}

/// The error of a session write whose attempts fail in these ways.
fn end(attempts: impl IntoIterator<Item = AttemptError>) -> ClientError {
    let endpoint: Endpoint = "http://127.0.0.1:1".parse().unwrap();
    let exchange = Exchange::new(vec![endpoint.clone()], ClientConfig::default()).unwrap();
    let request =
        Request { session: Some(("1".to_owned(), 1)), is_read: false, ..Request::read(String::new()) };
    let mut tried = Attempts::new(&exchange, &request, endpoint.clone());
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    let failed = |error| runtime.block_on(tried.failed(endpoint.clone(), error)).err();
    attempts.into_iter().find_map(failed).unwrap()
}

#[test]
fn who_only_looks_asks_each_node_once() {
    let endpoints = ["http://a:1", "http://b:1", "http://c:1"].map(|url| url.parse::<Endpoint>().unwrap());
    let exchange = Exchange::new(endpoints.to_vec(), ClientConfig::default()).unwrap();
    let request = Request { once_per_node: true, ..Request::read(String::new()) };
    let mut tried = Attempts::new(&exchange, &request, endpoints[1].clone());
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    for place in [1, 2, 0] {
        let (asked, _) = tried.next().unwrap();
        assert_eq!(asked, endpoints[place]);
        runtime.block_on(tried.failed(asked.clone(), broken(&asked, String::new()))).unwrap();
    }
    assert!(tried.next().is_none());
    assert_matches!(tried.give_up(), ClientError::Unavailable { .. });

    // The leader that was named last is one more than those in the list.
    let mut tried = Attempts::new(&exchange, &request, "http://leader:1".parse().unwrap());
    let asked = std::iter::from_fn(|| {
        let (asked, _) = tried.next()?;
        runtime.block_on(tried.failed(asked.clone(), broken(&asked, String::new()))).unwrap();
        Some(asked)
    });
    assert_eq!(asked.skip(1).collect::<Vec<_>>(), endpoints);
}

#[test]
fn a_write_with_an_idempotency_key_stays_with_the_node_that_may_have_applied_it() {
    let endpoints = ["http://a:1", "http://b:1"].map(|url| url.parse::<Endpoint>().unwrap());
    let exchange = Exchange::new(endpoints.to_vec(), ClientConfig::default()).unwrap();
    let request =
        Request { idempotency_key: Some("once".to_owned()), is_read: false, ..Request::read(String::new()) };
    let mut tried = Attempts::new(&exchange, &request, endpoints[0].clone());
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    let down = || AttemptError::NotConnected { endpoint: String::new(), reason: String::new() };
    for (place, error) in [(0, down()), (1, broken(&endpoints[1], String::new())), (1, down()), (1, down())] {
        let (asked, _) = tried.next().unwrap();
        assert_eq!(asked, endpoints[place]);
        runtime.block_on(tried.failed(asked, error)).unwrap();
    }
    assert!(tried.give_up().is_unknown());
}

#[test]
fn where_one_node_cannot_read_its_data_the_others_are_asked() {
    let endpoints = ["http://a:1", "http://b:1"].map(|url| url.parse::<Endpoint>().unwrap());
    let exchange = Exchange::new(endpoints.to_vec(), ClientConfig::default()).unwrap();
    let request = Request::read(String::new());
    let mut tried = Attempts::new(&exchange, &request, endpoints[0].clone());
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    let broken = || said(Problem::NodeFailed { reason: "damaged".to_owned() });
    runtime.block_on(tried.failed(endpoints[0].clone(), broken())).unwrap();
    assert_eq!(tried.next().unwrap().0, endpoints[1]);
    assert_eq!(exchange.preferred(), endpoints[1]);
    let error = runtime.block_on(tried.failed(endpoints[1].clone(), broken())).unwrap_err();
    assert_matches!(error, ClientError::Refused { problem: Problem::NodeFailed { .. }, .. });
}

#[test]
fn a_refusal_after_an_attempt_without_an_answer_is_certain_only_as_the_verdict_on_it() {
    for problem in [
        Problem::SessionExpired,
        Problem::SequenceTooOld { oldest: 2 },
        Problem::NodeFailed { reason: String::new() },
    ] {
        assert_eq!(end([said(problem.clone())]).problem(), Some(&problem));
        for lost in [said(Problem::UnknownOutcome), broken(&"http://h:1".parse().unwrap(), String::new())] {
            let ended = end([lost, said(Problem::NoLeader), said(problem.clone())]);
            assert!(ended.is_unknown(), "{ended}");
        }
    }
    let verdict = Problem::KeyAbsent { key: "k".to_owned() };
    assert_eq!(end([said(Problem::UnknownOutcome), said(verdict.clone())]).problem(), Some(&verdict));
}

#[test]
fn a_request_with_a_token_does_not_follow_a_redirect_to_a_clear_connection() {
    let follower: Endpoint = "http://127.0.0.1:1".parse().unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    let with_token = Credentials::default().with_token("t".to_owned());
    for (credentials, next) in
        [(Credentials::default(), "http://leader.invalid:1"), (with_token, "http://127.0.0.1:1")]
    {
        let exchange = Exchange::new(vec![follower.clone()], ClientConfig::default()).unwrap();
        let (exchange, request) = (exchange.with_credentials(credentials), Request::read(String::new()));
        let mut tried = Attempts::new(&exchange, &request, follower.clone());
        let leader = crate::wire::Leader { node: "ab".into(), http_address: "leader.invalid:1".into() };
        runtime.block_on(tried.failed(follower.clone(), said(Problem::NotLeader { leader }))).unwrap();
        assert_eq!(tried.next().unwrap().0.to_string(), next);
    }
}
