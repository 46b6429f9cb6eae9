#include "actors/replica/reporting.hpp"

#include <chrono>

namespace us {

std::string waits_text(const std::vector<std::string>& missing, const std::string& reason) {
  std::string text = "waits for ";
  for (std::size_t i = 0; i < missing.size(); ++i) text += (i > 0 ? ", " : "") + missing[i];
  return text + ": " + reason;
}

std::string no_data_text(const std::string& service) {
  return "no node has any data of " + service +
         ": put the data directories back, or take existing = true out of the configuration to "
         "begin an empty one";
}

std::string begins_empty_text(const std::string& service) {
  return service +
         " begins empty, as no node has any data of it. If it had some before, stop the nodes and "
         "put their data directories back; existing = true in [cluster] prevents this";
}

void fill_settings(message::ServiceStatus::Builder into, const std::string& service,
                   const partition_id& partition, acknowledgement usual, duration sync_interval) {
  into.setName(service);
  into.setPartition(partition.index);
  into.setPartitions(partition.count);
  into.setAcknowledge(std::string{name_of(usual)});
  into.setDurability(sync_interval > duration{0} ? "interval" : "fsync");
  into.setSyncIntervalMillis(
      static_cast<std::uint64_t>(sync_interval / std::chrono::milliseconds{1}));
}

void fill_disk(message::ServiceStatus::Builder into, const change_log& log,
               const loss_journal* losses) {
  into.setLastIndex(log.last_index().value);
  into.setLogFirstIndex(log.first_index().value);
  into.setLogBytes(log.disk_bytes());
  into.setDiskFull(log.is_full());
  if (losses == nullptr) return;
  into.setLosses(losses->lost_count(loss_kind::ACKNOWLEDGED));
  into.setLossesUnacknowledged(losses->lost_count(loss_kind::UNACKNOWLEDGED));
  into.setLossesDropped(losses->dropped_count());
}

metrics::labels group_labels(const std::string& service, const partition_id& partition,
                             metrics::labels with) {
  with.emplace("service", service);
  if (!partition.only()) with.emplace("partition", std::to_string(partition.index));
  return with;
}

void measure_losses(metrics& into, const metrics::labels& of, const loss_journal& losses) {
  for (const auto kind : {loss_kind::ACKNOWLEDGED, loss_kind::UNACKNOWLEDGED}) {
    auto labels = of;
    labels.emplace("kind", to_string(kind));
    into.make_gauge("understudy_losses", "What is lost, by this node's loss journal", labels)
        .set(static_cast<double>(losses.lost_count(kind)));
  }
}

}  // namespace us
