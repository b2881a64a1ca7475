//! Exit codes, retries and kinds of errors follow a response's `cause`, whatever its message says.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::mpsc::{Receiver, channel};
use std::thread;

use serde_json::{Value, json};
use tensor_client::wire::{ProblemBody, Refused};
use tensor_client::{Ledger, LedgerErrorKind as Kind};

use crate::process::tensorchain;

/// The URL of a server that refuses every request with this body, and one item for each request.
fn refusing(body: &Value) -> (String, Receiver<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (url, body) = (format!("http://{}", listener.local_addr().unwrap()), body.to_string());
    let (sender, requests) = channel();
    thread::spawn(move || {
        for stream in listener.incoming() {
            let mut reader = BufReader::new(stream.unwrap());
            let head = (&mut reader).lines().map(Result::unwrap).take_while(|line| !line.is_empty());
            let length = head.fold(0, |known, line| {
                line.strip_prefix("content-length: ").map_or(known, |n| n.parse().unwrap())
            });
            reader.read_exact(&mut vec![0; length]).unwrap();
            sender.send(()).unwrap();
            let head =
                format!("HTTP/1.1 409 Conflict\r\nconnection: close\r\ncontent-length: {}", body.len());
            write!(reader.get_mut(), "{head}\r\n\r\n{body}").unwrap();
        }
    });
    (url, requests)
}

/// The response of a node that words this cause otherwise.
fn reworded(cause: &Value) -> Value {
    let mut body = json!(ProblemBody::from(serde_json::from_value::<Refused>(cause.clone()).unwrap()));
    for text in ["/error/message", "/error/reason", "/error/cause/reason"] {
        body.pointer_mut(text).into_iter().for_each(|text| *text = "other words".into());
    }
    body
}

fn aborted() -> Value {
    json!({"code": "aborted", "reason": "the transaction was aborted to break a deadlock"})
}

#[test]
fn commands_end_and_retry_alike() {
    let forbidden = json!({"code": "forbidden", "needs": "admin"});
    for (cause, command, code, attempts, said) in [
        (aborted(), "tx put k v", 1, 3, "transaction failed"),
        (json!({"code": "no_such_rule"}), "contract remove short", 8, 1, "no rule named \"short\""),
        (json!({"code": "no_such_crdt"}), "crdt get k", 8, 1, "has no value"),
        (json!({"code": "not_a_vector"}), "nearest --key k", 8, 1, "holds no vector"),
        (forbidden.clone(), "crdt get k", 1, 1, "--role admin"),
        (forbidden, "token list", 1, 1, "--role admin"),
    ] {
        let body = reworded(&cause);
        let (url, requests) = refusing(&body);
        let output = tensorchain(&["--endpoint", &url]).args(command.split(' ')).output().unwrap();
        let ended = (output.status.code(), requests.try_iter().count());
        assert_eq!(ended, (Some(code), attempts), "{command}: {body}: {output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains(said), "{command}: {body}: {output:?}");
    }
}

#[test]
fn a_ledger_reports_the_same_kind_and_cause() {
    let reason = "the addition to key \"k\" conflicts with one in the block at height 7 (similarity 0.8)";
    for (cause, kind) in [
        (aborted(), Kind::Conflict),
        (json!({"code": "addition_conflict", "with": 7, "reason": reason}), Kind::Conflict),
        (json!({"code": "forbidden", "needs": "write"}), Kind::Denied),
    ] {
        let body = reworded(&cause);
        let (url, _requests) = refusing(&body);
        let error = Ledger::connect([url]).unwrap().put("k", "v").unwrap_err();
        assert_eq!((error.kind(), &json!(error.refused())["code"]), (kind, &cause["code"]), "{body}");
    }
}

#[test]
fn a_message_alone_names_no_cause_and_brings_no_retry() {
    let cause: Refused = serde_json::from_value(aborted()).unwrap();
    let (url, requests) = refusing(&json!(ProblemBody::from(cause.nearest())));
    let output = tensorchain(&["--endpoint", &url, "tx", "put", "k", "v"]).output().unwrap();
    assert_eq!((output.status.code(), requests.try_iter().count()), (Some(1), 1), "{output:?}");

    let error = Ledger::connect([url]).unwrap().put("k", "v").unwrap_err();
    assert_eq!((error.kind(), error.refused()), (Kind::Invalid, None));
}
