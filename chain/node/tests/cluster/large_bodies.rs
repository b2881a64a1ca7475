//! The memory that the largest bodies cost, for each field of the API that takes free JSON.

use std::fs;
use std::thread;

use serde_json::Value;

use crate::http::send;
use crate::process::{Cluster, Setup, TOKEN};

const BODY_BYTES: usize = 4 << 20;
/// The elements of an array that take the most memory for their text.
const ELEMENTS: [&str; 4] = [r#"{"a":0}"#, "0", "[[0]]", r#""a""#];

/// The text before and after a field's value.
#[derive(Debug, Clone, Default)]
struct Frame {
    before: String,
    after: String,
}

impl Frame {
    fn within(&self, before: &str, after: &str) -> Self {
        Self { before: format!("{}{before}", self.before), after: format!("{after}{}", self.after) }
    }

    /// The largest body in which the field has an object with an array of this element.
    fn filled_with(&self, element: &str) -> String {
        self.within(r#"{"$or":["#, "]}").repeating(element)
    }

    fn repeating(&self, element: &str) -> String {
        let count = (BODY_BYTES - self.before.len() - self.after.len()) / (element.len() + 1);
        format!("{}{}{}", self.before, vec![element; count].join(","), self.after)
    }
}

/// The places in a schema that take any value, or any object.
fn free_fields(document: &Value, schema: &Value, frame: &Frame) -> Vec<Frame> {
    if let Some(reference) = schema["$ref"].as_str() {
        return free_fields(document, document.pointer(&reference[1..]).unwrap(), frame);
    }
    if let Some(choices) = schema["oneOf"].as_array().or(schema["allOf"].as_array()) {
        return choices.iter().flat_map(|choice| free_fields(document, choice, frame)).collect();
    }
    if let Some(properties) = schema["properties"].as_object() {
        let of_property = |(name, property)| {
            free_fields(document, property, &frame.within(&format!(r#"{{"{name}":"#), "}"))
        };
        return properties.iter().flat_map(of_property).collect();
    }
    if let Some(items) = schema.get("items") {
        return free_fields(document, items, &frame.within("[", "]"));
    }
    let is_free = schema["type"].is_null() || schema["type"].to_string().contains("object");
    Vec::from_iter(is_free.then(|| frame.clone()))
}

/// The method, the path and the frame of every free field.
fn requests(address: &str) -> Vec<(String, String, Frame)> {
    let (_, document) = send(address, "GET", "/openapi.json", &[], "");
    let mut requests = Vec::new();
    for (path, methods) in document["paths"].as_object().unwrap() {
        let path = path.replace(['{', '}'], "");
        for (method, operation) in methods.as_object().unwrap() {
            let Some(schema) = operation.pointer("/requestBody/content/application~1json/schema") else {
                continue;
            };
            let frames = free_fields(&document, schema, &Frame::default());
            requests.extend(frames.into_iter().map(|frame| (method.to_uppercase(), path.clone(), frame)));
        }
    }
    requests
}

fn post(address: &str, method: &str, path: &str, body: &str) -> u16 {
    let token = format!("Bearer {TOKEN}");
    send(address, method, path, &[("content-type", "application/json"), ("authorization", &token)], body).0
}

/// How far a process's resident memory rises above what it was, in bytes.
fn growth(process: u32, work: impl FnOnce()) -> usize {
    const RESET_THE_PEAK: &str = "5";
    let peak = || {
        let status = fs::read_to_string(format!("/proc/{process}/status")).unwrap();
        let line = status.lines().find(|line| line.starts_with("VmHWM")).unwrap();
        line.split_whitespace().nth(1).unwrap().parse::<usize>().unwrap() << 10
    };
    fs::write(format!("/proc/{process}/clear_refs"), RESET_THE_PEAK).unwrap();
    let before = peak();
    work();
    peak().saturating_sub(before)
}

#[test]
#[ignore = "slow tier"]
fn a_body_costs_at_most_eight_times_its_bytes() {
    let cluster = Cluster::of(1, Setup::default());
    let (address, process) = (&cluster.nodes[0].http, cluster.nodes[0].pid());
    let requests = requests(address);
    for field in ["filter", "metadata", "params", "value", "append"] {
        assert!(requests.iter().any(|(.., frame)| frame.before.contains(field)), "{field} was not found");
    }

    for (method, path, frame) in &requests {
        for element in ELEMENTS {
            let body = frame.filled_with(element);
            let cost = growth(process, || assert_eq!(post(address, method, path, &body), 400, "{path}"));
            assert!(cost <= 8 * BODY_BYTES, "{path} takes {cost} bytes for {element} in {frame:?}");
        }
    }

    // Each of these documents is within the limits.
    let metadata = vec![r#"{"a":0}"#; 1_000].join(",");
    let document = format!(r#"{{"vector":[1],"metadata":{{"list":[{metadata}]}}}}"#);
    let batch = format!(r#"{{"ops":[{{"op":"document","key":"_document:none/id","document":{document}}}]}}"#);
    let body = Frame::default().within(r#"{"batches":["#, "]}").repeating(&batch);
    let cost = growth(process, || assert_eq!(post(address, "POST", "/v1/batches", &body), 200));
    assert!(cost <= 16 * BODY_BYTES, "parsing and committing many documents takes {cost} bytes");
}

#[test]
#[ignore = "slow tier"]
fn twenty_refused_bodies_at_once_leave_a_node_within_its_memory() {
    let cluster = Cluster::of(1, Setup::default());
    let address = &cluster.nodes[0].http;
    let filter = Frame::default().within(r#"{"filter":"#, "}").filled_with(ELEMENTS[0]);
    let register = Frame::default().within(r#"{"type":"register","value":"#, "}").filled_with(ELEMENTS[0]);

    let cost = growth(cluster.nodes[0].pid(), || {
        thread::scope(|scope| {
            for (path, body) in [("/v1/collections/c/count", &filter), ("/v1/crdt/key", &register)].repeat(10)
            {
                scope.spawn(move || assert!([400, 413, 429].contains(&post(address, "POST", path, body))));
            }
        });
    });
    assert!(cost <= 20 * 8 * BODY_BYTES, "{cost} bytes");
    cluster.await_status(0);
}
