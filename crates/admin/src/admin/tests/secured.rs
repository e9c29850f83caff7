//! Credentials and rights. No cluster is behind the listener, so an admitted request finds a starting node.

use std::net::IpAddr;
use std::time::Duration;

use ottla_authorizer::{Authorizer, AuthorizerOptions};
use ottla_env::{Clock, net};
use ottla_http_server::{AllowedHosts, HttpPeer, HttpTls};
use ottla_model::admin_port::realm_of;
use ottla_model::{
    AclBinding, AclOperation, AclPermission, AclResource, ClientKey, PatternType, Principal,
    ResourceType, ScramMechanism,
};
use ottla_sasl::{
    Authenticator, AuthenticatorOptions, BootstrapUser, ClientCredentials, CredentialStore,
    ScramVerifier, TokenGrant,
};
use ottla_telemetry::metrics::{ClientReport, ClientSeries};
use ottla_tls::testing::{TestAuthority, TestCertificate, TestSubject, TestUsage};
use ottla_tls::{AcceptOptions, Connector, PrincipalRules, ServerCheck};

use super::*;
use crate::admin::connections::AdminClient;
use crate::admin::gate::{AdminRequest, AdminRight};
use crate::admin::routes::routes;

struct NoUsers;

impl CredentialStore for NoUsers {
    fn is_loaded(&self) -> bool {
        true
    }

    fn has_user(&self, _: &str) -> bool {
        false
    }

    fn verifier(&self, _: &str, _: ScramMechanism) -> Option<ScramVerifier> {
        None
    }

    fn revoked(&self, _: &Principal) -> Option<ottla_model::TimestampMs> {
        None
    }

    fn token(&self, _: &str) -> Option<TokenGrant> {
        None
    }
}

struct SecuredAdmin {
    admin: Admin,
    security: AdminSecurity,
    authority: TestAuthority,
    own: TestCertificate,
}

impl SecuredAdmin {
    /// `root` is a super user. `CN=viewer` may describe the cluster, and `CN=operator` may alter it.
    fn start() -> Self {
        let (metrics, authority) = (Metrics::new(), TestAuthority::new("test"));
        let (name, hosts) = (&[("CN", "node")], &["127.0.0.1", "kafka.example"]);
        let usage = TestUsage::Server;
        let own = authority.issue(&TestSubject { name, hosts, usage, ..Default::default() });
        let bootstrap = Some(BootstrapUser::new("root", "right"));
        let options = AuthenticatorOptions { bootstrap, ..Default::default() };
        let authenticator =
            Authenticator::new(options, Arc::new(NoUsers), Clock::system(), &metrics);
        let super_users = [Principal::user("root")].into();
        let options = AuthorizerOptions { super_users, ..Default::default() };
        let acls = [("CN=viewer", AclOperation::Describe), ("CN=operator", AclOperation::Alter)];
        let login = AdminLogin {
            authenticator: Arc::new(authenticator.unwrap()),
            super_users: options.super_users.clone(),
            oidc: None,
            authorizer: Some(Arc::new(Authorizer::fixed(options, acls.map(on_cluster), &metrics))),
        };
        let tls = HttpTls {
            certificates: authority.with(&own),
            accept: AcceptOptions::new("admin"),
            rules: PrincipalRules::default(),
        };
        let (tls, login, hosts) = (Some(tls), Some(login), AllowedHosts::default());
        let security = AdminSecurity {
            tls,
            trusts_own_certificate: true,
            login,
            hosts,
            is_audited: true,
            exposes_names: false,
            has_console: true,
        };
        metrics.clients.values.replace(ClientReport {
            instance: "one".to_owned(),
            client_id: "payroll".to_owned(),
            key: ClientKey::of_address([127, 0, 0, 1].into()),
            expires_at: tokio::time::Instant::now() + Duration::from_secs(3_600),
            values: [(ClientSeries::new("sent", [("topic", "wages")].into_iter()), 1.0)].into(),
        });
        let listen = || net::listen(([127, 0, 0, 1], 0).into()).unwrap();
        let admin = Admin::start((listen(), Some(listen())), security.clone(), metrics, Vec::new())
            .unwrap();
        Self { admin, security, authority, own }
    }

    async fn over_http(&self, line: &str, headers: &str) -> String {
        exchange(net::connect(self.admin.address()).await.unwrap(), line, headers).await
    }

    async fn over_https(
        &self,
        holder: Option<&TestCertificate>,
        line: &str,
        headers: &str,
    ) -> String {
        let files = holder.map_or_else(|| self.authority.trusted(), |it| self.authority.with(it));
        let socket = net::connect(self.admin.address()).await.unwrap();
        let connector = Connector::new(files, ServerCheck::Name, &[]);
        exchange(connector.connect(socket, "127.0.0.1").await.unwrap().socket, line, headers).await
    }
}

fn on_cluster((user, operation): (&str, AclOperation)) -> AclBinding {
    let (kind, pattern) = (ResourceType::Cluster, PatternType::Literal);
    let resource = AclResource { kind, pattern, name: AclResource::CLUSTER_NAME.into() };
    let (principal, permission) = (Principal::user(user), AclPermission::Allow);
    AclBinding { resource, principal, host: "*".into(), operation, permission }
}

fn basic(password: &str) -> String {
    let root = ClientCredentials::Password { user: "root".into(), password: password.into() };
    root.http_header().unwrap()
}

fn as_root() -> String {
    format!("authorization: {}\r\n", basic("right"))
}

async fn exchange(mut socket: net::Socket, line: &str, headers: &str) -> String {
    let request = format!("{line} HTTP/1.1\r\n{COMMAND_HEADER}: 1\r\n{headers}\r\n");
    socket.write_all(request.as_bytes()).await.unwrap();
    socket.flush().await.unwrap();
    let mut answer = String::new();
    socket.read_to_string(&mut answer).await.unwrap();
    answer
}

/// The status, or `in` for a request that has reached its handler.
fn outcome(answer: &str) -> &str {
    match answer.contains("this node is starting") || answer.contains("a tunnel needs") {
        true => "in",
        false => &answer[9..12],
    }
}

/// A request for each guarded route, and the outcomes for a stranger, a viewer and an operator.
const GUARDED: [(&str, &str, &str); 8] = [
    ("/metrics/cluster", "GET /metrics/cluster", "403 200 200"),
    ("/cluster", "GET /cluster", "403 in in"),
    ("/cluster/health", "GET /cluster/health", "403 in in"),
    ("/cluster/usage", "GET /cluster/usage", "403 in in"),
    ("/nodes/absent", "GET /nodes/absent", "403 in in"),
    ("/quorum/{order}/{raft_id}", "POST /quorum/remove/2", "403 403 in"),
    ("/nodes/{order}/{node}", "POST /nodes/drain/2", "403 403 in"),
    ("/tunnel/{address}", "POST /tunnel/a:1", "403 403 403"),
];

#[test]
fn every_route_has_a_row_and_only_probes_and_metrics_are_open() {
    let paths = |is_open: bool| -> Vec<&str> {
        routes().iter().filter(|one| one.right.is_none() == is_open).map(|one| one.path).collect()
    };
    assert_eq!(paths(true), ["/livez", "/readyz", "/metrics"]);
    assert_eq!(paths(false), GUARDED.map(|(path, ..)| path));
    let manual = include_str!("../../../../../docs/security/nodes.md");
    for route in routes() {
        assert!(manual.contains(&format!(" {}`", route.path)), "{} is undocumented", route.path);
    }
    let folder = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/src/admin")).unwrap();
    let code: String =
        folder.filter_map(|file| std::fs::read_to_string(file.ok()?.path()).ok()).collect();
    let additions = [".route(", ".route_service(", ".nest(", ".merge("];
    assert_eq!(additions.map(|call| code.matches(call).count()), [1, 0, 0, 0], "use `routes`");
}

#[tokio::test]
async fn each_route_needs_a_credential_and_its_right() {
    let node = SecuredAdmin::start();
    let clients = ["stranger", "viewer", "operator"].map(|name| node.authority.client(name));
    for (_, line, expected) in GUARDED {
        let anonymous = node.over_http(line, "").await;
        assert!(outcome(&anonymous) == "401" && anonymous.contains("Basic realm="), "{anonymous}");
        assert_eq!(outcome(&node.over_https(None, line, "").await), "401", "{line}");
        let admitted = if expected.ends_with("200") { "200" } else { "in" };
        assert_eq!(outcome(&node.over_https(None, line, &as_root()).await), admitted, "{line}");
        assert_eq!(outcome(&node.over_https(Some(&node.own), line, "").await), admitted, "{line}");
        for (client, expected) in clients.iter().zip(expected.split(' ')) {
            assert_eq!(outcome(&node.over_https(Some(client), line, "").await), expected, "{line}");
        }
        let monitoring = net::connect(node.admin.monitoring_address().unwrap()).await.unwrap();
        assert_eq!(outcome(&exchange(monitoring, line, &as_root()).await), "404", "{line}");
    }
    // A wrong password is not made good by a certificate, and a server's certificate is no client's.
    let wrong = format!("authorization: {}\r\n", basic("wrong"));
    assert_eq!(outcome(&node.over_https(Some(&node.own), "GET /cluster", &wrong).await), "401");
    let (name, usage) = (&[("CN", "viewer")], TestUsage::Server);
    let server = node.authority.issue(&TestSubject { name, usage, ..Default::default() });
    assert_eq!(outcome(&node.over_https(Some(&server), "GET /cluster", "").await), "401");
    assert_eq!(
        outcome(&node.over_http("GET /cluster", "authorization: Bearer x\r\n").await),
        "401"
    );
}

#[tokio::test]
async fn probes_pass_under_any_name_and_other_requests_do_not() {
    let node = SecuredAdmin::start();
    for (headers, expected) in [
        ("host: kafka.example:9094\r\n", "in"),
        ("host: other.example\r\n", "403"),
        ("host: kafka.example\r\norigin: https://other.example\r\n", "403"),
    ] {
        assert_eq!(outcome(&node.over_http("GET /livez", headers).await), "200");
        let answer = node.over_http("POST /nodes/drain/1", &(as_root() + headers)).await;
        assert_eq!(outcome(&answer), expected, "{headers}");
    }
}

#[tokio::test]
async fn metrics_show_names_only_to_those_who_may_describe_the_cluster() {
    let node = SecuredAdmin::start();
    let [stranger, viewer] = ["stranger", "viewer"].map(|name| node.authority.client(name));
    let monitoring = net::connect(node.admin.monitoring_address().unwrap()).await.unwrap();
    for (answer, has_names) in [
        (node.over_http("GET /metrics", "").await, false),
        (node.over_http("GET /metrics", "authorization: Bearer for-others\r\n").await, false),
        (node.over_https(Some(&stranger), "GET /metrics", "").await, false),
        (exchange(monitoring, "GET /metrics", &as_root()).await, false),
        (node.over_https(Some(&viewer), "GET /metrics", "").await, true),
    ] {
        assert!(answer.contains("\nottla_build_info{"), "{answer}");
        assert_eq!([answer.contains("payroll"), answer.contains("wages")], [has_names; 2]);
    }
}

#[tokio::test]
async fn a_password_from_another_machine_needs_https() {
    let gate = AdminGate::new(SecuredAdmin::start().security, &Metrics::new());
    let headers = [(axum::http::header::AUTHORIZATION, basic("right").parse().unwrap())];
    let (headers, address) = (headers.into_iter().collect(), IpAddr::from([10, 0, 0, 9]));
    for is_encrypted in [false, true] {
        let peer = HttpPeer { address, is_encrypted, certificate: None };
        let client = AdminClient { peer, port: PortPurpose::Admin };
        let request = AdminRequest { client: &client, headers: &headers, line: "GET /cluster" };
        assert_eq!(gate.admit(request, AdminRight::Describe).await.is_ok(), is_encrypted);
    }
}

#[tokio::test]
async fn the_certificate_for_clients_opens_no_tunnel_to_a_stricter_rpc_port() {
    let mut headers = axum::http::HeaderMap::new();
    headers.insert(COMMAND_HEADER, axum::http::HeaderValue::from_static("1"));
    for is_trusted in [true, false] {
        let mut security = SecuredAdmin::start().security;
        security.trusts_own_certificate = is_trusted;
        let tls = security.tls.as_ref().unwrap();
        let (address, certificate) = (IpAddr::from([10, 0, 0, 9]), tls.certificates.own());
        let peer = HttpPeer { address, is_encrypted: true, certificate };
        let client = AdminClient { peer, port: PortPurpose::Admin };
        let request = AdminRequest { client: &client, headers: &headers, line: "POST /tunnel/a:1" };
        let gate = AdminGate::new(security, &Metrics::new());
        assert_eq!(
            gate.admit(request, AdminRight::SuperUser("OpenTunnel")).await.is_ok(),
            is_trusted
        );
    }
}

#[test]
fn the_realm_has_only_the_beginning_of_the_cluster_id() {
    assert_eq!([realm_of("0123456789abcdefghijkA"), realm_of("ab")], ["012345", "ab"]);
}

#[tokio::test]
async fn only_the_ways_to_log_in_are_open_in_the_api() {
    let (node, mut open) = (SecuredAdmin::start(), Vec::new());
    let viewer = node.authority.client("viewer");
    for (path, methods) in crate::admin::api::openapi(&[])["paths"].as_object().unwrap() {
        for method in methods.as_object().unwrap().keys() {
            let line = format!("{} {path}", method.to_uppercase());
            let monitoring = net::connect(node.admin.monitoring_address().unwrap()).await.unwrap();
            assert_eq!(outcome(&exchange(monitoring, &line, &as_root()).await), "404", "{line}");
            let foreign = as_root() + "origin: http://other.example\r\n";
            assert_eq!(outcome(&node.over_http(&line, &foreign).await), "403", "{line}");
            open.extend((outcome(&node.over_http(&line, "").await) != "401").then_some(line));
        }
    }
    assert_eq!(open, ["GET /v1/login", "GET /v1/oidc", "POST /v1/oidc", "GET /v1/openapi.json"]);
    for line in
        ["PUT /v1/log-filter", "GET /v1/diagnostics", "POST /v1/cut", "DELETE /v1/cut?cut=a"]
    {
        assert_eq!(outcome(&node.over_https(Some(&viewer), line, "").await), "403", "{line}");
    }
}

#[tokio::test]
async fn an_admin_port_without_logins_is_no_way_around_security_or_to_remote_changes() {
    for (is_audited, line, headers, words) in [
        (true, "GET /v1/records?topic=t", "", "set admin.authentication"),
        (false, "GET /v1/records?topic=t", "x-forwarded-for: 10.0.0.1\r\n", "no broker runs"),
        (false, "POST /v1/offset-reset", "x-forwarded-for: 10.0.0.1\r\n", "read-only"),
        (false, "POST /v1/records", "x-forwarded-for: 10.0.0.1\r\n", "read-only"),
        (false, "DELETE /v1/topic?topic=t", "x-real-ip: 10.0.0.1\r\n", "read-only"),
        (true, "POST /v1/user", "", "set admin.authentication"),
        (false, "PUT /v1/log-filter", "forwarded: for=10.0.0.1\r\n", "read-only"),
        (false, "POST /v1/offset-reset", "", "invalid body"),
    ] {
        let security = AdminSecurity { is_audited, has_console: true, ..Default::default() };
        let listener = net::listen(([127, 0, 0, 1], 0).into()).unwrap();
        let admin = Admin::start((listener, None), security, Metrics::new(), Vec::new()).unwrap();
        let answer = exchange(net::connect(admin.address()).await.unwrap(), line, headers).await;
        assert!(answer.contains(words), "{line}: {answer}");
    }
}

#[tokio::test]
async fn sessions_end_in_time_with_their_user_and_beyond_their_number() {
    use ottla_sasl::{Login, LoginSource, OidcLogin};
    let users = SecuredAdmin::start().security.login.unwrap();
    tokio::time::pause();
    let all = sessions::ConsoleSessions::default();
    let open = |user, source| {
        let login = Login::new(Principal::user(user), source);
        let token = all.open(OidcLogin { login, refresh_token: None }, &users.authenticator);
        u128::from_str_radix(token.rsplit('-').next().unwrap(), 16).unwrap()
    };
    let lives =
        |token: u128| {
            let found = futures_util::FutureExt::now_or_never(tokio::task::unconstrained(
                all.find(token, &users, [127, 0, 0, 1].into()),
            ));
            found.unwrap().is_ok()
        };
    let own = open("root", LoginSource::Bootstrap { generation: 0 });
    let stored =
        LoginSource::User { mechanism: ScramMechanism::Sha256, serials: Default::default() };
    let deleted = open("gone", stored);
    let many: Vec<_> =
        (0..100).map(|_| open("busy", LoginSource::Bearer { issued: None })).collect();
    let kept: Vec<_> = many.into_iter().filter(|token| lives(*token)).collect();
    assert_eq!(kept.len(), crate::limits::USER_SESSIONS_MAX);
    assert!(lives(own) && !lives(deleted));
    users.authenticator.change_bootstrap_password("rotated");
    assert!(!lives(own));
    tokio::time::advance(crate::limits::SESSION_TIME_MAX).await;
    assert!(!lives(kept[0]));
}
