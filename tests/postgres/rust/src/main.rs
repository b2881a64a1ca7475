//! Uses Rust's `postgres` driver on the cluster at the URL in its argument, and prints what it gets.

use pgvector::Vector;
use postgres::{Client, NoTls};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut client = Client::connect(&std::env::args().nth(1).ok_or("no URL")?, NoTls)?;
    let (east, north) = (Vector::from(vec![1.0, 0.0, 0.0, 0.0]), Vector::from(vec![0.0, 1.0, 0.0, 0.0]));
    client.execute("INSERT INTO vectors VALUES ('east', $1), ('north', $2)", &[&east, &north])?;
    let row = client.query_one("SELECT * FROM vectors ORDER BY embedding <=> $1 LIMIT 1", &[&north])?;
    println!("{} {:?}", row.get::<_, &str>("key"), row.get::<_, Vector>("embedding").as_slice());
    let mut transaction = client.transaction()?;
    let portal = transaction.bind("SELECT key FROM vectors", &[])?;
    while let [row] = &transaction.query_portal(&portal, 1)?[..] {
        println!("{}", row.get::<_, &str>(0));
    }
    Ok(transaction.commit()?)
}
