#include "actors/testkit/lab/observations.hpp"

#include "actors/replication/losses/loss_files.hpp"
#include "actors/replication/replica/partition_files.hpp"
#include "runtime/core/config/patterns.hpp"

#include <capnp/serialize.h>

#include <utility>

namespace understudy::compare {

void role_log::close_span(std::size_t node, duration time) {
  // A node has no role before its first sample.
  if (!current_[node].name.empty())
    spans_.push_back({node, current_[node].name, current_[node].since, time});
}

void role_log::record(std::size_t node, const std::string& role_name, duration time) {
  if (node >= current_.size()) current_.resize(node + 1);  // The node has joined.
  if (role_name == current_[node].name) return;
  close_span(node, time);
  current_[node] = {role_name, time};
}

std::vector<node_span> role_log::finish(duration time) {
  for (std::size_t i = 0; i < current_.size(); ++i) close_span(i, time);
  return std::exchange(spans_, {});
}

std::vector<fault_span> fault_spans(const fault_plan& plan) {
  std::vector<fault_span> spans;
  for (const auto& each : plan.faults) {
    if (each.kind == fault_kind::crash_actor) continue;  // The lab compares only services.
    auto description = to_string(each.kind);
    for (const auto& node : each.nodes) description += " " + node;
    spans.push_back({std::move(description), each.at, each.at + each.lasts});
  }
  return spans;
}

status collect_journaled_writes(disk& node_disk, const std::string& service,
                                load_generator& generator, std::set<write_ref>& out) {
  // Only a tracked request carries a write ID.
  const loss_visitor visit{
      .on_loss =
          [&](const loss& lost) {
            if (lost.type != capnp::typeId<message::TrackedRequest>()) return;
            capnp::FlatArrayMessageReader body{as_words(lost.body)};
            out.insert(generator.identify_write(body.getRoot<message::TrackedRequest>()));
          },
      .on_update = [](const loss_update&) {}};

  // Each replication pattern keeps its journals in a directory of its own, so search them all.
  for (const auto& pattern : all_patterns()) {
    const auto directories = loss_directories(node_disk, pattern.directory(service));
    if (!directories) return directories.error();
    for (const auto& directory : *directories)
      if (const auto read = read_loss_files(node_disk, directory, visit); !read)
        return read.error();
  }
  return done{};
}

}  // namespace understudy::compare
