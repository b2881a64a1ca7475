// Uses node-postgres on the cluster at the URL in its argument, and prints what it gets. Needs Node.js 26.
const { Client } = require("pg");
const Cursor = require("pg-cursor");

async function main() {
  const client = new Client({ connectionString: process.argv[2], lock_timeout: 1000 });
  await client.connect();
  const insert = "INSERT INTO vectors VALUES ($1, $2) RETURNING height";
  await client.query(insert, ["east", "[1,0,0,0]"]);
  console.log(Number((await client.query(insert, ["north", "[0,1,0,0]"])).rows[0].height) > 0);
  const search = "SELECT key, embedding FROM vectors ORDER BY embedding <=> $1 LIMIT 1";
  const [nearest] = (await client.query(search, ["[0,2,0,0]"])).rows;
  console.log(nearest.key, nearest.embedding);
  const cursor = client.query(new Cursor("SELECT key FROM vectors"));
  for (let rows; (rows = await cursor.read(1)).length; ) console.log(rows[0].key);
  await client.query(insert, ["east", "[1,0,0,0]"]).catch((error) => console.log(error.code));
  await client.end();
}

main();
