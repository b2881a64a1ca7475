//! Tokens hold on every node of a real cluster.

use tensor_chain::replicated::AccessRole;
use tensor_client::blocking::Node;
use tensor_client::wire::Refused;
use tensor_client::{Client, ClientConfig, Credentials};

use crate::process::{Cluster, Setup, TOKEN, client};

#[test]
fn a_token_made_on_any_node_works_on_all_until_it_is_revoked() {
    let cluster = Cluster::of(2, Setup::default());
    let endpoints = cluster.endpoints();
    for (n, through) in endpoints.iter().enumerate() {
        let (node, name) = (client(std::slice::from_ref(through)), format!("app-{n}"));
        let admin = node.client().admin(TOKEN);
        let created = node.wait(admin.create_token(&name, AccessRole::Write)).unwrap();
        assert_eq!(created.first, n == 0);
        let holder = |endpoint: &String| {
            let credentials = Credentials::default().with_token(created.secret.clone());
            Node::from_client(
                Client::with_credentials([endpoint], ClientConfig::default(), credentials).unwrap(),
            )
            .unwrap()
        };
        let holders: Vec<_> = endpoints.iter().map(holder).collect();
        for holder in &holders {
            holder.wait(holder.client().put("key", name.clone())).unwrap();
        }
        node.wait(admin.revoke_token(&name)).unwrap();
        let strangers: Vec<_> = endpoints.chunks(1).map(client).collect();
        for refused in holders.iter().chain(&strangers) {
            // The write comes first: unlike a read, it does not make the node catch up.
            let error = refused.wait(refused.client().put("key", "refused")).unwrap_err();
            assert_eq!(error.refused(), Some(Refused::Unauthenticated), "{error}");
            let error = refused.wait(refused.client().get("key")).unwrap_err();
            assert_eq!(error.refused(), Some(Refused::Unauthenticated), "{error}");
        }
    }
}
