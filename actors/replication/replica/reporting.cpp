#include "actors/replication/replica/reporting.hpp"

#include <capnp/schema.h>
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <chrono>

namespace understudy {

std::string_view role_name(message::Role role) {
  if (role == message::Role::CATCHING_UP) return "catching up";

  // The other names are those of the schema. A role of a newer version gets the first name.
  const auto roles = capnp::Schema::from<message::Role>().getEnumerants();
  const auto number = static_cast<unsigned>(role);
  return roles[number < roles.size() ? number : 0].getProto().getName().cStr();
}

std::vector<std::string> names_of(const node_context& node, std::span<const node_id> nodes) {
  std::vector<std::string> names;
  for (const auto each : nodes) names.push_back(node.name_of(each));
  return names;
}

std::string waiting_for_nodes_text(const std::vector<std::string>& missing,
                                   const std::string& reason) {
  return fmt::format("waits for {}: {}", fmt::join(missing, ", "), reason);
}

std::string no_data_text(const std::string& service) {
  return "no node has any data of " + service +
         ": restore the data directories, or run `recover` to start empty";
}

std::string catching_up_text(const std::string& node, const std::string& source,
                             std::uint64_t applied, std::uint64_t wanted) {
  const auto text = node + " is catching up with " + source;
  if (applied >= wanted) return text;
  return text + " and has applied " + std::to_string(applied) + " of " + std::to_string(wanted) +
         " entries";
}

std::string starts_empty_text(const std::string& service) {
  return service + " begins empty";
}

void fill_settings(message::ServiceStatus::Builder out, const std::string& service,
                   const partition_id& partition, acknowledgement default_mode,
                   duration sync_interval) {
  out.setName(service);
  out.setPartition(partition.index);
  out.setPartitions(partition.count);
  out.setAcknowledge(std::string{name_of(default_mode)});
  out.setDurability(sync_interval > duration{0} ? "interval" : "fsync");
  out.setSyncIntervalMillis(
      static_cast<std::uint64_t>(sync_interval / std::chrono::milliseconds{1}));
}

void fill_storage(message::ServiceStatus::Builder out, const change_log& log,
                  const loss_journal* losses, const idempotency_table& keys, std::int64_t now_ms) {
  out.setIdempotencyBytes(keys.bytes());
  out.setIdempotencyOldestMillis(static_cast<std::uint64_t>(keys.oldest_age_ms(now_ms)));
  out.setLastIndex(log.last_index().value);
  out.setLogFirstIndex(log.first_index().value);
  out.setLogBytes(log.disk_bytes());
  out.setDiskFull(log.is_full());
  if (losses == nullptr) return;
  out.setLostWrites(losses->lost_count(loss_kind::ACKNOWLEDGED));
  out.setLostWritesUnacknowledged(losses->lost_count(loss_kind::UNACKNOWLEDGED));
  out.setLostWritesDropped(losses->dropped_count());
}

metrics::labels group_labels(const std::string& service, const partition_id& partition,
                             metrics::labels extra) {
  extra.emplace("service", service);
  if (!partition.is_sole()) extra.emplace("partition", std::to_string(partition.index));
  return extra;
}

metrics::histogram commit_histogram(metrics& registry, const std::string& service) {
  return registry.make_histogram("understudy_commit_duration_seconds",
                                 "Time until a batch of writes is durable on its quorum",
                                 {{"service", service}});
}

void update_loss_metrics(metrics& registry, const metrics::labels& base_labels,
                         const loss_journal& losses) {
  for (const auto kind : {loss_kind::ACKNOWLEDGED, loss_kind::UNACKNOWLEDGED}) {
    auto labels = base_labels;
    labels.emplace("kind", to_string(kind));
    registry
        .make_gauge("understudy_lost_writes",
                    "Writes that this node's loss journal currently lists as lost", labels)
        .set(static_cast<double>(losses.lost_count(kind)));
  }
}

}  // namespace understudy
