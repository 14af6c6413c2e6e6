//! Imports the names that the manual shows only in its prose. The compiler checks the others, in
//! the manual's programs.

#![expect(unused_imports, reason = "the imports are the test")]

use yakt::access::{AccessRole, Need, Secret};
use yakt::app::{
    EffectId, Effects, EventLog, EventPosition, Events, Outbox, event_router, openapi_router,
    router, run_effects,
};
use yakt::client::{BrokerSession, Client};
use yakt::config::{Layers, NodeFlags};
use yakt::env::{Env, TokioEnv, rt};
use yakt::http::access::{Principal, declare};
use yakt::http::idempotency::{Key, Keyed};
use yakt::http::{Problem, cluster_router, protect};
use yakt::machine::{CallerId, IdempotencyKey, SelfDescribing, Since};
use yakt::metrics::Scrape;
use yakt::node::{
    Breach, Consistency, Incompatible, LeaderService, OpenError, ProposeError, RaftOptions,
    RunError,
};
use yakt::remote::ClientError;
use yakt::transport::TlsOptions;
use yakt::{buggify, recovery, sometimes};
use yakt_sim::{Sim, World};
