#include "runtime/live/net/descriptor_budget.hpp"

#include "runtime/live/net/unauthenticated_connections.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <mutex>
#include <optional>
#include <sys/resource.h>
#include <sys/stat.h>

namespace understudy {

namespace {

/// Listeners, event loops, name resolution, and files that are open only briefly.
constexpr std::size_t descriptors_per_node = 64;
/// The event loop and the mailbox of each HTTP thread beyond the first, and its pending sockets.
constexpr std::size_t descriptors_per_http_thread = 4 + http_pending_sockets_max;
/// The link in each direction, a connection attempt, and a request for the peer's status.
constexpr std::size_t descriptors_per_peer = 4;
/// The nodes for which a process that may grow reserves descriptors, if the limit allows.
constexpr std::size_t joining_nodes_max = 256;
/// The current and the next log segment, the log's watermark, a snapshot, and the loss journal.
constexpr std::size_t descriptors_per_partition = 5;
/// The range of RocksDB's `max_open_files`, which includes the files other than tables.
constexpr std::size_t rocks_files_min = 20;
constexpr std::size_t rocks_files_max = 512;
/// The fewest descriptors with which the listeners of one node are useful.
constexpr std::size_t listener_descriptors_min = 128;
/// An idle connection of libcurl keeps its socket, and the two ends of its handle's wakeup socket.
constexpr std::size_t descriptors_per_outgoing_connection = 3;
constexpr std::size_t idle_outgoing_connections_max = 64;

/// Divides `spare` descriptors among the listeners of one node.
descriptor_budget share_among_listeners(std::size_t spare, const descriptor_demand& demand) {
  descriptor_budget budget;
  budget.unauthenticated_links = std::min(unauthenticated_connections::count_max, spare / 8);
  spare -= budget.unauthenticated_links;

  // The frontends share two thirds, because a program that has one is mostly used through it.
  if (demand.frontends > 0) budget.frontend_connections = spare / 3 * 2 / demand.frontends;
  spare -= demand.frontends * budget.frontend_connections;

  if (demand.uses_tls) budget.http_handshakes = spare / 4;
  budget.http_connections = spare - budget.http_handshakes;
  return budget;
}

struct process_budget {
  std::mutex mutex;
  std::optional<descriptor_budget> planned;
};

/// Never destroyed, because a detached thread may ask for the budget while the process exits.
process_budget& the_process_budget() {
  static auto& budget = *new process_budget{};
  return budget;
}

}  // namespace

result<descriptor_budget> plan_descriptors(std::size_t limit, const descriptor_demand& demand) {
  // Count what one node cannot work without.
  const auto reserved = descriptors_per_node + descriptors_per_peer * demand.cluster_nodes +
                        descriptors_per_http_thread * (demand.http_threads - 1) +
                        descriptors_per_partition * demand.partitions +
                        rocks_files_min * demand.rocks_partitions;

  // A sixteenth of the limit stays free for the application: its effects, actors and probes. So the
  // limit must be 16/15 of what the nodes need, rounded up.
  const auto needed_by_nodes = demand.process_nodes * (reserved + listener_descriptors_min);
  const auto needed = (needed_by_nodes * 16 + 14) / 15;
  if (limit < needed)
    return failure{errc::invalid_config,
                   fmt::format("the limit on open files is {}, but {} partitions need at least {}; "
                               "raise the hard limit (ulimit -Hn, or LimitNOFILE with systemd)",
                               limit, demand.process_nodes * demand.partitions, needed)};

  // Of what exceeds the listeners' minimum, up to a quarter goes to nodes that may join.
  const auto application_share = limit / 16;
  auto spare = (limit - application_share) / demand.process_nodes - reserved;
  const auto quarter_of_surplus = [&spare] { return (spare - listener_descriptors_min) / 4; };
  if (demand.may_grow)
    spare -= std::min(descriptors_per_peer * joining_nodes_max, quarter_of_surplus());

  // Up to a quarter of the remaining surplus goes to RocksDB, and the listeners get the rest.
  const auto rocks_extra =
      std::min(rocks_files_max - rocks_files_min,
               quarter_of_surplus() / std::max<std::size_t>(demand.rocks_partitions, 1));
  auto budget = share_among_listeners(spare - rocks_extra * demand.rocks_partitions, demand);
  budget.rocks_files = rocks_files_min + rocks_extra;

  // The idle connections of effects take up to half of the application's share.
  budget.idle_outgoing_connections =
      std::min(idle_outgoing_connections_max,
               application_share / 2 / demand.process_nodes / descriptors_per_outgoing_connection);
  return budget;
}

void set_process_descriptor_budget(const descriptor_budget& budget) {
  const std::lock_guard lock{the_process_budget().mutex};
  the_process_budget().planned = budget;
}

descriptor_budget process_descriptor_budget() {
  const std::lock_guard lock{the_process_budget().mutex};
  if (the_process_budget().planned) return *the_process_budget().planned;

  // Nobody has planned, as while a node waits for its name and answers probes. So assume one node
  // that may use TLS. If even that does not fit, the listeners get half.
  const descriptor_demand assumed{.uses_tls = true};
  const auto planned = plan_descriptors(descriptor_limit(), assumed);
  return planned ? *planned : share_among_listeners(descriptor_limit() / 2, assumed);
}

void raise_descriptor_limit() {
  constexpr rlim_t wanted = 1u << 20;
  rlimit limit{};
  if (::getrlimit(RLIMIT_NOFILE, &limit) != 0) return;
  limit.rlim_cur = std::min(limit.rlim_max, wanted);
  (void)::setrlimit(RLIMIT_NOFILE, &limit);
}

std::size_t descriptor_limit() {
  rlimit limit{};
  (void)::getrlimit(RLIMIT_NOFILE, &limit);  // Cannot fail with valid arguments.
  return limit.rlim_cur;
}

std::size_t open_descriptor_count() {
  constexpr const char* directory = "/proc/self/fd";
  // Since Linux 6.2, the size of the directory is the number of descriptors.
  if (struct stat about{}; ::stat(directory, &about) == 0 && about.st_size > 0)
    return static_cast<std::size_t>(about.st_size);

  // With an older kernel, list the directory. If that finds no descriptor, all are in use.
  std::size_t count = 0;
  std::error_code error;
  for (std::filesystem::directory_iterator entry{directory, error}, end; !error && entry != end;
       entry.increment(error))
    ++count;
  if (error == std::errc::too_many_files_open) return descriptor_limit();
  return count > 0 ? count - 1 : 0;  // Without the iterator's own descriptor.
}

}  // namespace understudy
