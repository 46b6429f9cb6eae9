// A command uses the client in this order:
//
// 1. connect() asks each node which partitions it stores, and *reserves* the node. A reserved node
//    serves no other backup or restore, until the destructor releases it or the reservation
//    expires.
// 2. run() and run_anywhere() carry out one *step* of the protocol (take_backup.hpp,
//    restore_backup.hpp) in a set of partitions, and return one result for each partition.
// 3. write() and adopt_schemas() send data that may exceed one request.
//
// The code of an error tells the caller what to do. `unreachable` may pass, so another attempt or
// another node may help. `frozen` means that a backup has frozen the partition. All other codes are
// permanent.

#include "actors/cluster/backup/agent_client.hpp"

#include "actors/entity/work/stored_record.hpp"
#include "runtime/core/transport/message.hpp"

#include <algorithm>

namespace understudy::backup {

namespace {

/// How often, and at which interval, connect() asks the nodes until they agree on the assignments.
constexpr int describe_rounds_max = 10;
constexpr std::chrono::milliseconds describe_interval{100};
/// How often a command tries a step that fails temporarily.
constexpr int step_attempts_max = 10;

using agent_reply = entities::stored_record<message::BackupReply>;

/// The size of the variable part of a request, which must fit into an HTTP body.
constexpr std::size_t request_bytes_max = http_body_max - (64u << 10);
/// An estimate of the size of a step_target in a request, without its two strings.
constexpr std::size_t step_target_bytes = 48;

/// One element of BackupRequest.partitions.
struct step_target {
  const partition_name* partition;
  std::string position = {};
};

void set_targets(message::BackupRequest::Builder request, const std::vector<step_target>& targets) {
  auto listed = request.initPartitions(static_cast<unsigned>(targets.size()));
  for (unsigned i = 0; i < listed.size(); ++i) {
    listed[i].setService(targets[i].partition->service);
    listed[i].setIndex(targets[i].partition->id.index);
    listed[i].setPosition(data_of(targets[i].position));
  }
}

/// Returns the result of the target number `position` in `reply`.
result<std::string> result_of(const result<std::string>& reply, unsigned position,
                              const std::string& node, const partition_name& partition) {
  if (!reply) return reply.error();
  const agent_reply parsed{*reply};
  const auto subject = partition.text() + " on node " + node + ": ";
  if (position >= parsed->getResults().size())
    return failure{errc::invalid_input, subject + "the reply is incomplete"};
  const auto outcome = parsed->getResults()[position];
  if (!outcome.hasError()) return std::string{text_of(outcome.getValue())};

  auto code = errc::invalid_input;
  if (outcome.getIsFrozen())
    code = errc::frozen;
  else if (outcome.getIsTemporary())
    code = errc::unreachable;
  return failure{code, subject + outcome.getError().cStr()};
}

}  // namespace

status first_error(const step_results& results) {
  for (const auto& [partition, outcome] : results)
    if (!outcome) return outcome.error();
  return done{};
}

agent_client::~agent_client() {
  // Errors do not matter, because a reservation also expires.
  for (const auto& node : reserved_) (void)call(node, step::CLOSE, [](auto) {});
}

status agent_client::connect() {
  for (const auto& node : transport_.nodes) {
    // A refused login ends the attempt, but the caller decides about a node that is down.
    const auto description = call(node, step::DESCRIBE, [](auto) {});
    if (!description && description.error().code == errc::invalid_config)
      return description.error();
    if (!description) {
      unreachable_.push_back(description.error().text);
      continue;
    }
    if (auto added = add_description(node, *agent_reply{*description}); !added) return added;
    if (const auto opened = call(node, step::OPEN, [](auto) {}); !opened) return opened.error();
    reserved_.push_back(node);
  }

  // The nodes learn of a move at different times.
  for (int round = 0; round < describe_rounds_max && has_mixed_assignments(); ++round) {
    wait(describe_interval);
    if (auto refreshed = refresh_placement(); !refreshed) return refreshed;
  }

  if (!reserved_.empty()) return done{};
  return failure{errc::unreachable,
                 unreachable_.empty()
                     ? "no node has an admin address"
                     : "no node can serve the command; " + unreachable_.front() +
                           "; if these nodes have left the cluster, pass --admin HOST:PORT"};
}

status agent_client::refresh_placement() {
  versions_.clear();
  for (const auto& node : reserved_) {
    const auto description = call(node, step::DESCRIBE, [](auto) {});
    if (!description) continue;
    stored_.erase(node);
    if (auto added = add_description(node, *agent_reply{*description}); !added) return added;
  }
  return done{};
}

status agent_client::retry(const std::function<status()>& action) const {
  for (int attempt = 1;; ++attempt) {
    auto outcome = action();
    const bool is_temporary = !outcome && outcome.error().code == errc::unreachable;
    if (!is_temporary || attempt == step_attempts_max) return outcome;
    wait(attempt * std::chrono::milliseconds{50});
  }
}

void agent_client::keep_alive() const {
  for (const auto& node : reserved_) (void)call(node, step::DESCRIBE, [](auto) {});
}

status agent_client::add_description(const std::string& node, message::BackupReply::Reader reply) {
  write_bytes_max_ = std::min<std::size_t>(reply.getWriteBytesMax(), request_bytes_max);
  if (const auto hold = reply.getHold(); reply.hasHold())
    holds_[node] = {hold.getProgramWork(), hold.getIsCopy(),      hold.getVersion(),
                    hold.getWork(),        hold.getSinceMillis(), hold.getUnusedEpoch()};
  for (const auto each : reply.getServices()) {
    const std::string name = each.getName();
    const service_layout layout{std::min(each.getPartitions(), partitions_max),
                                each.getIsMultiWriter(), each.getHasEntities(), each.getReplicas(),
                                each.getWriteQuorum()};

    // The nodes must agree on what decides where a record is stored.
    auto& known = services_.try_emplace(name, layout).first->second;
    if (known.partitions != layout.partitions || known.is_multi_writer != layout.is_multi_writer)
      return failure{errc::invalid_config,
                     "node " + node + " has other settings for " + name +
                         " than another node; give all nodes the same configuration file"};

    // Where they may differ, assume the values that demand the most of a backup.
    known.write_quorum = std::min(known.write_quorum, layout.write_quorum);
    known.has_entities |= layout.has_entities;
    known.replicas = std::max(known.replicas, layout.replicas);

    // Note what this node stores. A retiring replica gets no version, and so is not current.
    const auto local = each.getLocalPartitions();
    const auto versions = each.getLocalVersions();
    for (unsigned i = 0; i < local.size(); ++i) {
      const partition_name partition{name, {local[i], layout.partitions}};
      stored_[node].insert(partition);
      versions_[partition][node] = i < versions.size() ? versions[i] : 0;
    }
    for (const auto index : each.getRetiringPartitions())
      stored_[node].insert({name, {index, layout.partitions}});
  }
  return done{};
}

bool agent_client::is_current_replica(const std::string& node,
                                      const partition_name& partition) const {
  const auto found = versions_.find(partition);
  if (found == versions_.end() || !found->second.contains(node)) return false;
  const auto version = found->second.at(node);
  return std::ranges::none_of(found->second,
                              [&](const auto& each) { return each.second > version; });
}

bool agent_client::has_mixed_assignments() const {
  for (const auto& [partition, by_node] : versions_)
    for (const auto& [node, version] : by_node)
      if (version != by_node.begin()->second) return true;
  return false;
}

partition_set agent_client::partitions(
    const std::function<bool(const std::string&, const service_layout&)>& is_selected) const {
  partition_set selected;
  for (const auto& [name, layout] : services_)
    if (is_selected(name, layout))
      for (std::uint32_t i = 0; i < layout.partitions; ++i)
        selected.insert({name, {i, layout.partitions}});
  return selected;
}

partition_set agent_client::with_several_writers(partition_set among) const {
  std::erase_if(among, [this](auto& each) { return !services_.at(each.service).is_multi_writer; });
  return among;
}

partition_set agent_client::stored_on(const std::string& node, const partition_set& among) const {
  partition_set common;
  if (const auto found = stored_.find(node); found != stored_.end())
    std::ranges::set_intersection(found->second, among, std::inserter(common, common.end()));
  return common;
}

step_results agent_client::run(const std::string& node, step action, const partition_set& targets,
                               const position_map& positions, const request_filler& fill) {
  step_results results;
  for (auto next = targets.begin(); next != targets.end();) {
    // Many partitions with long version vectors need several requests.
    std::vector<step_target> batch;
    for (std::size_t bytes = 0; next != targets.end() && bytes < request_bytes_max / 2; ++next) {
      const auto position = positions.find(*next);
      batch.push_back(
          {&*next, (position == positions.end() ? replica_position{} : position->second).encode()});
      bytes += step_target_bytes + next->service.size() + batch.back().position.size();
    }
    const auto reply = call(node, action, [&](auto request) {
      if (fill) fill(request);
      set_targets(request, batch);
    });
    for (unsigned i = 0; i < batch.size(); ++i)
      results.emplace(*batch[i].partition, result_of(reply, i, node, *batch[i].partition));
  }

  // Try a node that has failed temporarily last from now on.
  if (const auto outcome = first_error(results);
      !outcome && outcome.error().code == errc::unreachable)
    std::stable_partition(reserved_.begin(), reserved_.end(),
                          [&](const auto& each) { return each != node; });
  return results;
}

step_results agent_client::run_anywhere(step action, const partition_set& targets,
                                        const request_filler& fill) {
  step_results results;
  auto remaining = targets;
  for (const auto& node : nodes())
    for (auto& [partition, outcome] : run(node, action, remaining, {}, fill)) {
      // A success or a permanent error settles the partition. After `unreachable`, the next node
      // tries. So it does after `frozen`: with several writers, this node's replica may still have
      // the marker of a freeze that the other replicas have erased.
      const auto code = outcome ? errc::none : outcome.error().code;
      if (code != errc::unreachable && code != errc::frozen) remaining.erase(partition);
      results.insert_or_assign(partition, std::move(outcome));
    }
  return results;
}

result<std::string> agent_client::call(const std::string& node, step action,
                                       const request_filler& fill) const try {
  auto request = entities::serialize<message::BackupRequest>([&](auto out) {
    out.setAttemptId(attempt_id_);
    out.setStep(action);
    fill(out);
  });
  const bool is_probe =
      action == step::DESCRIBE || action == step::DESCRIBE_SCHEMAS || action == step::CLOSE;
  auto reply = transport_.call(node, std::move(request), is_probe);

  // Only a refused login is permanent. Any other error may pass, or concern only this node.
  if (!reply) {
    const bool is_refused = reply.error().code == errc::invalid_config;
    return failure{is_refused ? errc::invalid_config : errc::unreachable,
                   "node " + node + ": " + reply.error().text};
  }
  if (const agent_reply parsed{*reply}; parsed->hasError())
    return failure{errc::unreachable, "node " + node + ": " + parsed->getError().cStr()};
  return reply;
} catch (const kj::Exception&) {
  return failure{errc::unreachable, "node " + node + ": the reply is malformed"};
}

status agent_client::write(const std::string& node, const partition_name& target,
                           std::string_view records) const {
  // An HTTP body is limited, so the agent collects the parts and writes after the last one.
  for (std::size_t offset = 0; offset < records.size(); offset += request_bytes_max) {
    const auto reply = call(node, step::WRITE, [&](auto request) {
      set_targets(request, {{&target}});
      request.setOffset(offset);
      request.setTotalBytes(records.size());
      request.setBytes(data_of(records.substr(offset, request_bytes_max)));
    });
    if (const auto written = result_of(reply, 0, node, target); !written) return written.error();
  }
  return done{};
}

status agent_client::adopt_schemas(const std::string& node, std::string_view update) const {
  for (std::size_t offset = 0; offset < update.size(); offset += request_bytes_max) {
    const auto reply = call(node, step::ADOPT_SCHEMAS, [&](auto request) {
      request.setOffset(offset);
      request.setTotalBytes(update.size());
      request.setBytes(data_of(update.substr(offset, request_bytes_max)));
    });
    if (!reply) return reply.error();
  }
  return done{};
}

}  // namespace understudy::backup
