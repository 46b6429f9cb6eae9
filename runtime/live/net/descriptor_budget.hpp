#pragma once
/// Divides the process's limit on open files (RLIMIT_NOFILE) among its users.
///
/// The budget first reserves the descriptors without which a node cannot work: logs, snapshots,
/// RocksDB and the links to other nodes. Each listener gets a fixed share of the rest. Clients can
/// therefore take neither the descriptors of the log nor the descriptors of another listener.

#include <understudy/error.hpp>

#include <cstddef>

namespace understudy {

/// For each HTTP thread, the sockets that may wait to be adopted or closed, beyond the connections
/// of the budget.
inline constexpr std::size_t http_pending_sockets_max = 8;

/// What a process runs. The counts of partitions and frontends apply to each of its nodes.
struct descriptor_demand {
  std::size_t process_nodes = 1;     ///< The nodes in this process.
  std::size_t cluster_nodes = 1;     ///< The nodes in the cluster.
  std::size_t partitions = 0;        ///< The partitions of all services.
  std::size_t rocks_partitions = 0;  ///< Those of `partitions` that use RocksDB.
  std::size_t frontends = 1;         ///< The listeners for clients, apart from HTTP.
  bool uses_tls = false;             ///< True if the listeners use TLS.
  bool may_grow = false;             ///< True if further nodes can join while the process runs.
  std::size_t http_threads = 1;      ///< The socket threads of the HTTP server.
};

/// The number of descriptors that each user in one node may hold.
struct descriptor_budget {
  std::size_t rocks_files = 0;            ///< RocksDB's `max_open_files`, for each partition.
  std::size_t unauthenticated_links = 0;  ///< The connections to `address` before their Hello.
  std::size_t http_connections = 0;       ///< Including those that stream a response.
  std::size_t http_handshakes = 0;  ///< The HTTP connections whose TLS handshake is unfinished.
  std::size_t frontend_connections = 0;  ///< For each frontend, including TLS handshakes.
  /// The idle HTTP connections of effects. They take up to half of the application's share.
  std::size_t idle_outgoing_connections = 0;
};

/// Divides `limit` descriptors. Fails with invalid_config if `limit` is too low for `demand`.
result<descriptor_budget> plan_descriptors(std::size_t limit, const descriptor_demand& demand);

/// Makes `budget` the budget of this process. Call before the listeners start. Thread-safe.
void set_process_descriptor_budget(const descriptor_budget& budget);
/// Returns the budget of this process. Without set_process_descriptor_budget(), returns the budget
/// for one node that stores nothing. Thread-safe.
descriptor_budget process_descriptor_budget();

/// Raises the soft limit on open files to the hard limit, or to 1,048,576 if that is smaller.
void raise_descriptor_limit();
/// Returns the soft limit on open files.
std::size_t descriptor_limit();
/// Returns the number of open descriptors of the process.
std::size_t open_descriptor_count();

}  // namespace understudy
