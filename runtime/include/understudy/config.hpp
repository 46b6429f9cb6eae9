#pragma once
/// The configuration of a cluster, read from a TOML file. The shared tables only seed a new
/// cluster. Afterwards, a node takes them from the cluster.
///
/// The parser is strict: an unknown key or an invalid value is an error. Each error is one line of
/// the form `file:line: key: problem`. docs/reference/configuration.md lists all keys.
///
/// A relative path in the file starts at the file's directory, which the parser puts in front.

#include <understudy/error.hpp>

#include "runtime/core/calls/read_policy.hpp"
#include "runtime/core/config/address_config.hpp"
#include "runtime/core/config/patterns.hpp"  // IWYU pragma: export
#include "runtime/core/config/singleton_config.hpp"
#include "runtime/core/config/timing.hpp"            // IWYU pragma: export
#include "runtime/core/records/conflict_policy.hpp"  // IWYU pragma: export
#include "runtime/core/records/partition.hpp"

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace understudy {

/// A network address: a host and a port.
struct endpoint {
  std::string host;  ///< An IPv4 address, an IPv6 address without brackets, or a DNS name.
  /// The TCP or UDP port. 0 means that the endpoint is not set.
  std::uint16_t port = 0;

  /// Returns true if the host is "localhost", "::1", or an address in 127.0.0.0/8.
  bool is_loopback() const;
  /// Compares host and port literally, without resolving names.
  friend bool operator==(const endpoint&, const endpoint&) = default;
};
/// Formats `e` as "host:port". An IPv6 host is enclosed in brackets.
std::string to_string(const endpoint& e);
/// Parses "host:port", for example "127.0.0.1:7101", "[::1]:7101" or "host.example:7101".
/// @returns the endpoint, or `errc::invalid_config` if the host is malformed or the port is not in
///   the range 1 to 65535.
result<endpoint> parse_endpoint(std::string_view text);
/// Returns true if `x` and `y` may denote the same socket. Names are not resolved, so a DNS name
/// may match any IP address with the same port. Two different names, or two different IP addresses,
/// never match.
bool may_be_same_endpoint(const endpoint& x, const endpoint& y);

/// The settings of one node, from a `[[node]]` table.
struct node_config {
  /// The node's unique name: 1 to 63 characters from a-z, 0-9 and '-'.
  std::string name;
  endpoint address;  ///< The endpoint for traffic between nodes.
  endpoint admin;    ///< The endpoint of the HTTP admin API. Port 0 disables the API.
  std::string data;  ///< The data directory.
  /// The node's preference in leader elections, 1 to 100.
  unsigned priority = 1;
  /// The network interface for virtual addresses (active-passive failover), or empty.
  std::string interface;
  /// The endpoints of the application's ports, by configuration key, such as "http" or "redis".
  std::map<std::string, endpoint> frontends;
  /// The directory with the node's ca.crt, tls.crt and tls.key, or empty if the node does not use
  /// TLS.
  std::string tls = {};
  /// The DNS name that the node's certificate must contain. Empty means NODE.node.CLUSTER.
  std::string certificate_name = {};
  /// The local endpoint that accepts the traffic between nodes, if the other nodes reach this node
  /// under a different `address`. Port 0 means that the node listens on `address`.
  endpoint listen = {};
  /// The node's memory limit in bytes. 0 derives the limit from the process's cgroup, or else from
  /// the machine's memory.
  std::uint64_t memory_max = 0;
  /// The node's failure domain, such as a rack. The replicas of a partition use as many zones as
  /// possible. Empty if the key is not set.
  std::string zone = {};
  /// Names the machine that the node shares with other nodes. Nodes with the same host never store
  /// the same partition. Empty if the node shares no machine.
  std::string host = {};
  /// The node's share of the replicas, relative to the other nodes: 1 to 1,000.
  std::uint32_t weight = 1;
  /// True if the node enters the cluster as a witness, which votes but stores no records. Set by
  /// the services' key `witnesses`, or by `run --join --witness`.
  bool is_witness = false;
  /// The file to which the node appends its audit lines. Empty selects the standard output.
  std::string audit_file = {};
  /// The number of threads that serve `admin`, 1 to 64. 0 derives the number from the cores that
  /// the process may use.
  unsigned http_threads = 0;
  /// The threads for parallel handlers and for CAF actors, 1 to 1,024. 0 means the node's cores.
  unsigned threads = 0;
};

/// How clients reach a service after a node fails (the key `failover`).
enum class failover_pattern {
  active_passive,  ///< Clients connect to a virtual IP address that moves with the leader.
  active_active    ///< Clients connect to any node.
};

/// Where a replica stores its records (the key `state`).
enum class state_kind {
  memory,  ///< In memory. A restart restores the records from the snapshot and the change log.
  rocksdb  ///< In RocksDB on disk, so the records may exceed memory. Leader-follower only.
};

/// The settings of one service, from a `[service.NAME]` table.
struct service_config {
  /// The name of the service.
  std::string name;
  /// How clients reach the service after a node fails.
  failover_pattern failover = failover_pattern::active_active;
  /// How the service's records are replicated.
  replication_pattern replication = replication_pattern::leader_follower;
  /// Which replicas must store a write before the client gets the reply.
  acknowledgement acknowledge = acknowledgement::quorum;
  /// Leaderless only: the default read level (Dynamo's R) of all requests.
  read_policy reads = {};
  /// How handlers see concurrent writes to one record (leader-leader and leaderless).
  conflict_policy conflicts = conflict_policy::newest;
  /// How long a follower may lack a log entry and still count as in sync. With `acknowledge =
  /// "all"`, a write waits only for the followers that are in sync.
  std::chrono::milliseconds in_sync_lag{1000};
  /// Leader-follower only: if true, the leader serves reads under a lease from its followers,
  /// without a round trip. A lease is safe only while clock drift is bounded by `clock_drift_ppm`.
  bool read_lease = false;
  /// The maximum clock drift that read leases tolerate, in parts per million.
  std::uint32_t clock_drift_ppm = 10'000;
  /// The maximum delay between a write to the log and its fsync. With 0, an entry counts as durable
  /// only after the fsync. Otherwise the entry counts as durable as soon as it is written, and a
  /// power failure can lose the entry.
  std::chrono::milliseconds sync_interval{0};
  state_kind state = state_kind::memory;  ///< Where a replica stores its records.
  /// The number of partitions, 1 to `partitions_max`. Each partition holds a part of the key space
  /// and has its own group of replicas.
  std::uint32_t partitions = 1;
  /// The number of replicas of each partition (leader-follower and leaderless). 0 means all nodes.
  std::uint32_t replicas = 0;
  /// Leaderless only: if true, the client sends each write to all replicas and counts the
  /// acknowledgements itself (`coordinator = "client"`).
  bool client_coordinated = false;
  /// How long the service remembers an idempotency key (`idempotency_seconds`).
  std::chrono::seconds idempotency_age = std::chrono::minutes{10};
  /// The virtual IP addresses that move with the leader. Set only with active-passive failover.
  std::optional<address_config> addresses = {};
  /// After a rollback, work waits if it would drop a stored field that this version of the program
  /// lacks. True accepts that loss. A running node follows a change.
  bool drop_unknown_fields = false;
};

/// The limits of the connections between nodes, from the `[link]` table.
struct link_config {
  std::uint64_t max_inflight = 64u << 20;  ///< The maximum bytes queued for one peer.
  std::uint64_t max_frame = 64u << 20;     ///< The maximum size of one frame in bytes.
};

/// The retention of the change log and the settings for snapshots, from the `[log]` table.
struct log_config {
  /// The size of one preallocated log segment file, in bytes.
  std::uint64_t segment_bytes = 16u << 20;
  /// How many bytes of log entries a replica retains although a snapshot covers the entries.
  std::uint64_t retain_bytes = 64u << 20;
  /// The maximum age of the log entries that a replica keeps although a snapshot covers them (the
  /// configuration key `retain_seconds`). See also `retain_bytes`.
  std::chrono::seconds retain_for{86'400};
  /// The minimum number of bytes of log entries between two snapshots.
  std::uint64_t snapshot_bytes = 128u << 20;
  /// The rate limit, in bytes per second, for writing a snapshot or sending a snapshot to one
  /// follower (the key `snapshot_bytes_per_second`).
  std::uint64_t snapshot_rate = 64u << 20;
  /// The maximum number of snapshots that one leader sends concurrently.
  std::uint64_t snapshot_transfers_max = 1;
  /// The maximum size in bytes of a replica's loss journal, which keeps the log entries that the
  /// replica had to discard. The journal's oldest entries are deleted first.
  std::uint64_t loss_journal_bytes = 64u << 20;
};

/// The settings for moving replicas between nodes, from the `[moves]` table.
struct move_config {
  /// How long a node may be unreachable before its replicas are rebuilt on other nodes (the key
  /// `rebuild_after_seconds`).
  std::chrono::milliseconds rebuild_after{600'000};
  /// The rate limit for all data that one node sends for moves, in bytes per second.
  std::uint64_t bytes_per_second = 64u << 20;
};

/// The settings of distributed tracing, from the `[tracing]` table.
struct tracing_config {
  /// The URL to which each node posts its spans, as OTLP over HTTP in JSON. Empty if no node does.
  std::string endpoint = {};
  /// The share of the calls without a `traceparent` that start a trace, from 0 to 1. nullopt
  /// stands for 1.
  std::optional<double> sample = {};
};

namespace detail {
struct config_origin;
}

/// The complete, validated contents of a configuration file.
struct cluster_config {
  std::string file;  ///< The path of the configuration file, for error messages.
  /// The name of the cluster. A data directory belongs to the cluster of this name.
  std::string name;
  /// The timing profile: "fast", "local", "lan" or "wan".
  std::string profile = "local";
  bool insecure = false;  ///< If true, nodes may listen on non-loopback addresses without TLS.
  /// The path of the file with the users of a new cluster, or empty if clients need not log in.
  std::string users = {};
  /// The role of clients that have not logged in: "none", "monitor", "read", "write" or "operate".
  /// Empty if the key is not set.
  std::string anonymous = {};
  /// True if the nodes create the cluster without the command `init`, once all of them run with
  /// empty directories. In a file, the default is true only if all addresses are loopback, and
  /// the data lies below the directory of the file.
  bool auto_init = true;
  /// The heartbeat intervals and timeouts: the defaults that `profile` selects, overridden by the
  /// `[timing]` table.
  understudy::timing timing;
  /// The limits of the connections between nodes.
  link_config link;
  /// The log retention and snapshot settings.
  log_config log;
  /// The settings of each service, in file order.
  std::vector<service_config> services;
  /// The settings of each singleton of the program, including singletons without a table.
  std::vector<singleton_config> singletons;
  /// The nodes of the cluster, in file order.
  std::vector<node_config> nodes;
  /// The additional names that the nodes accept in the `Host` header of an HTTP request.
  std::vector<std::string> http_hosts = {};
  /// The origins, such as "https://shop.example.com", whose pages may call the services (CORS).
  std::vector<std::string> http_origins = {};
  /// The settings for moving replicas between nodes.
  move_config moves = {};
  /// The collector and the sampling of traces.
  tracing_config tracing = {};
  /// @internal Where the configuration comes from. May be null.
  std::shared_ptr<const detail::config_origin> origin = {};

  /// Returns true if the settings and the other nodes come from a running cluster instead of a
  /// file. The local node is then the first of `nodes`, and the others have only their names,
  /// addresses and frontends.
  bool is_received() const;
  /// Returns the tables of the local node's own file apart from `[[node]]`, as TOML text. They may
  /// differ from the settings that are in effect. Empty if the node has no file.
  const std::string& file_settings() const;
  /// Returns true if the nodes use TLS. Either all nodes have the key `tls`, or no node has.
  bool uses_tls() const { return !nodes.empty() && !nodes.front().tls.empty(); }
  /// Returns the node named `node`, or null if there is no such node.
  const node_config* find_node(std::string_view node) const;
  /// Returns the service named `service`, or null if there is no such service.
  const service_config* find_service(std::string_view service) const;
  /// Returns the singleton named `singleton`, or null if there is no such singleton.
  const singleton_config* find_singleton(std::string_view singleton) const;
};

class toml_reader;

/// Declares the names, keys and tables that an application adds to the configuration file.
struct config_schema {
  /// The names of the program's services. Each service requires a `[service.NAME]` table.
  std::vector<std::string> services;
  /// The additional keys of `[[node]]` that hold the endpoints of the application's frontends.
  std::vector<std::string> frontend_keys;
  /// The subset of `frontend_keys` that may be non-loopback addresses without TLS.
  std::vector<std::string> public_frontend_keys{};
  /// The names of the program's singletons. Each singleton may have a `[singleton.NAME]` table.
  std::vector<std::string> singletons{};
  /// The services that cannot be partitioned because one of their request types does not declare
  /// which records it accesses (see service::declare_keys()). Maps the name of each such service to
  /// the name of that request type.
  std::map<std::string, std::string> unpartitionable{};
  /// The additional top-level keys of the file, which `read_tables` reads.
  std::vector<std::string> tables{};
  /// Reads the application's own tables from the root table, after the standard tables have been
  /// read. Throws config_error for an invalid value. May be null.
  std::function<void(const toml_reader&, const cluster_config&)> read_tables{};
};

/// Reads and validates the configuration file at the path `file`.
/// @returns the configuration, or `errc::invalid_config` with a description of the first error.
result<cluster_config> load_config(const std::string& file, const config_schema& schema);
/// Parses and validates the TOML document `text`. `file` is the name to use in error messages.
/// @returns the configuration, or `errc::invalid_config` with a description of the first error.
result<cluster_config> parse_config(std::string_view text, const std::string& file,
                                    const config_schema& schema);

}  // namespace understudy
