//! The catalogue's tables.

use super::super::settings::Settings;
use super::super::types::{self, BOOL, CHAR, Field, INT8, INT8_ARRAY, OID, TEXT, VECTOR, WireType};
use super::select::Relation;
use crate::table::Table;
use crate::value::{Column, Value};

const PG_CATALOG: u32 = 11;
const PUBLIC: u32 = 2_200;
/// The OID of the only role, database and extension.
const ONLY: u32 = 10;
const FIRST_TABLE: u32 = 16_400;
/// The OID of a primary key's index and constraint is this much above its table's.
const INDEX_OFFSET: u32 = 100;

/// The tables of things that do not exist here.
const EMPTY: &str = "pg_am pg_attrdef pg_auth_members pg_available_extensions pg_collation pg_description pg_enum \
    pg_depend pg_inherits pg_opclass pg_language pg_matviews pg_policy pg_proc pg_publication pg_publication_namespace pg_publication_rel \
    pg_range pg_rewrite pg_roles pg_sequence pg_statistic_ext pg_tablespace pg_trigger pg_views information_schema.views";

type Record = Vec<(&'static str, Value)>;

macro_rules! record {
    ($($name:ident: $value:expr),* $(,)?) => { vec![$((stringify!($name), Value::from($value))),*] };
}

const NULL: Value = Value::Null;

fn int(number: impl Into<i64>) -> Value {
    Value::Int(number.into())
}

/// Whether a column of this name holds an OID.
pub(super) fn is_oid(name: &str) -> bool {
    ["oid", "typelem", "typarray", "typbasetype", "rngsubtype"].contains(&name)
        || ["relid", "typid", "namespace"].iter().any(|end| name.ends_with(end))
}

pub(super) fn is_catalog(name: &str) -> bool {
    name.starts_with("pg_") || name.starts_with("information_schema.")
}

pub(super) fn named(name: &str, settings: &Settings) -> Option<Relation> {
    let (user, database) = (settings.user.as_str(), settings.database.as_str());
    let records = match name {
        "pg_namespace" => [(PG_CATALOG, "pg_catalog"), (PUBLIC, "public")]
            .map(|(oid, name)| record! { oid: int(oid), nspname: name, nspowner: int(ONLY), nspacl: NULL })
            .into(),
        "pg_database" => vec![record! {
            oid: int(ONLY), datname: database, datdba: int(ONLY), encoding: int(6), datlocprovider: "c", datcollate: "C",
            datctype: "C", daticulocale: NULL, datacl: NULL, datallowconn: true, datistemplate: false,
        }],
        "pg_extension" => vec![record! {
            oid: int(ONLY), extname: "vector", extversion: env!("CARGO_PKG_VERSION"), extnamespace: int(PUBLIC),
        }],
        "pg_type" => types::ALL.iter().map(|wire| pg_type(wire)).collect(),
        "pg_class" => {
            let indexes = keyed().map(|(oid, table)| pg_class(oid + INDEX_OFFSET, key_name(table), "i", false));
            tables().map(|(oid, table)| pg_class(oid, table.name().into(), "r", table.is_writable())).chain(indexes).collect()
        }
        "pg_attribute" => columns(|oid, table, number, column| {
            let wire = WireType::of(column.ty);
            record! {
                attrelid: int(oid), attnum: number, attname: column.name.as_str(), atttypid: int(wire.oid),
                atttypmod: int(-1), attlen: int(wire.size), attnotnull: !is_nullable(table, column), attisdropped: false,
                atthasdef: false, attcollation: int(0), attidentity: "", attgenerated: "", attstorage: "p",
                attcompression: "", attstattarget: int(-1),
            }
        }),
        "pg_index" => keyed()
            .map(|(oid, _)| {
                record! {
                    indrelid: int(oid), indexrelid: int(oid + INDEX_OFFSET), indisprimary: true, indisunique: true,
                    indisclustered: false, indisvalid: true, indisreplident: false,
                    indkey: Value::Array(vec![int(1)]), indnkeyatts: int(1), indnullsnotdistinct: false,
                }
            })
            .collect(),
        "pg_constraint" => keyed()
            .map(|(oid, table)| {
                record! {
                    oid: int(oid + INDEX_OFFSET), conname: key_name(table), contype: "p", conrelid: int(oid),
                    conindid: int(oid + INDEX_OFFSET), confrelid: int(0), conparentid: int(0), condeferrable: false,
                    condeferred: false, contypid: int(0),
                }
            })
            .collect(),
        "pg_settings" => settings.all().map(|(name, setting)| record! { name: name, setting: setting }).collect(),
        "pg_tables" => {
            tables().map(|(_, table)| record! { schemaname: "public", tablename: table.name(), tableowner: user }).collect()
        }
        "information_schema.tables" => tables()
            .map(|(_, table)| {
                record! { table_catalog: database, table_schema: "public", table_name: table.name(), table_type: "BASE TABLE" }
            })
            .collect(),
        "information_schema.columns" => columns(|_, table, number, column| {
            let wire = WireType::of(column.ty);
            record! {
                table_catalog: database, table_schema: "public", table_name: table.name(),
                column_name: column.name.as_str(), ordinal_position: number, column_default: NULL,
                is_nullable: if is_nullable(table, column) { "YES" } else { "NO" },
                data_type: if wire == VECTOR { "USER-DEFINED" } else { wire.sql_name() }, udt_name: wire.name,
            }
        }),
        _ if EMPTY.split(' ').any(|empty| empty == name) => Vec::new(),
        _ => return None,
    };
    Some(relation(records))
}

/// The definition of the index with this OID.
pub(super) fn index_definition(oid: &Value) -> Option<String> {
    let (_, table) = keyed().find(|(table, _)| int(table + INDEX_OFFSET) == *oid)?;
    Some(format!("CREATE UNIQUE INDEX {} ON public.{} USING lsm (key)", key_name(table), table.name()))
}

pub(super) fn tables() -> impl Iterator<Item = (u32, Table)> {
    (FIRST_TABLE..).zip(Table::all())
}

fn keyed() -> impl Iterator<Item = (u32, Table)> {
    tables().filter(|(_, table)| table.is_writable())
}

fn key_name(table: Table) -> String {
    format!("{}_pkey", table.name())
}

fn is_nullable(table: Table, column: &Column) -> bool {
    // A row has no height until it is committed, and an operation has a value, an embedding or neither.
    match table {
        Table::Kv | Table::Vectors => column.name == "height",
        Table::History => ["value", "embedding"].contains(&column.name.as_str()),
        Table::Blocks | Table::Documents => false,
    }
}

/// One record for each column of each table. Columns are numbered from 1.
fn columns(record: impl Fn(u32, Table, usize, &Column) -> Record) -> Vec<Record> {
    let record = &record;
    let of = |(oid, table): (u32, Table)| {
        (1..).zip(table.columns()).map(move |(n, column)| record(oid, table, n, &column))
    };
    tables().flat_map(of).collect()
}

fn pg_type(wire: &WireType) -> Record {
    let array = types::ALL.iter().find(|array| array.element == Some(wire));
    // PostgreSQL names these functions without a rule.
    let binary = |way: &str| match wire.name {
        _ if wire.element.is_some() => format!("array_{way}"),
        "json" | "jsonb" | "date" | "timestamp" | "timestamptz" | "bit" | "numeric" | "uuid" | "vector" => {
            format!("{}_{way}", wire.name)
        }
        name => format!("{name}{way}"),
    };
    record! {
        oid: int(wire.oid), typname: wire.name, typnamespace: int(if wire == VECTOR { PUBLIC } else { PG_CATALOG }),
        typlen: int(wire.size), typtype: "b", typdelim: ",", typelem: int(wire.element.map_or(0, |element| element.oid)),
        typarray: int(array.map_or(0, |array| array.oid)), typrelid: int(0), typbasetype: int(0), typtypmod: int(-1),
        typinput: if wire.element.is_some() { "array_in".into() } else { format!("{}_in", wire.name) },
        typnotnull: false, typcollation: int(0), typdefault: NULL,
        typreceive: binary("recv"), typsend: binary("send"),
    }
}

fn pg_class(oid: u32, name: String, kind: &str, has_index: bool) -> Record {
    record! {
        oid: int(oid), relname: name, relnamespace: int(PUBLIC), relkind: kind, relowner: int(ONLY), relam: int(0),
        relhasindex: has_index, relchecks: int(0), relhasrules: false, relhastriggers: false, relrowsecurity: false,
        relforcerowsecurity: false, relispartition: false, reltablespace: int(0), reloftype: int(0),
        reltoastrelid: int(0), relpersistence: "p", relreplident: "d", relacl: NULL, reloptions: NULL,
    }
}

/// The first record gives the columns.
fn relation(records: Vec<Record>) -> Relation {
    let field = |(name, value): &(&str, Value)| match value {
        Value::Bool(_) => Field::new(*name, BOOL),
        Value::Int(_) => Field::new(*name, if is_oid(name) { OID } else { INT8 }),
        Value::Array(_) => Field::new(*name, INT8_ARRAY),
        _ if ["typtype", "typdelim"].contains(name) => Field::new(*name, CHAR),
        _ => Field::new(*name, TEXT),
    };
    let fields = records.first().into_iter().flatten().map(field).collect();
    let rows =
        records.into_iter().map(|record| record.into_iter().map(|(_, value)| value).collect()).collect();
    Relation { name: String::new(), fields, rows }
}
