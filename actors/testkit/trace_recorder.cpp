#include "actors/testkit/trace_recorder.hpp"

#include <capnp/schema.h>
#include <fmt/format.h>

#include <utility>

#include "messages/leader_follower.capnp.h"
#include "messages/link.capnp.h"
#include "messages/request.capnp.h"

namespace understudy {

namespace {

template <class... Bodies>
std::map<std::uint64_t, std::string> names_of() {
  return {{capnp::typeId<Bodies>(), capnp::Schema::from<Bodies>().getShortDisplayName().cStr()}...};
}

std::string type_name(std::uint64_t type) {
  using namespace message;
  static const auto& names =
      *new auto(names_of<VoteRequest, VoteReply, AppendRequest, AppendReply, TimeoutNow,
                         SubmitBatch, ReplyBatch, OpenSession, SessionOpened>());
  const auto it = names.find(type);
  return it != names.end() ? it->second : fmt::format("{:016x}", type);
}

}  // namespace

trace_recorder::trace_recorder(simulated_cluster& cluster, std::size_t frames_max)
    : cluster_(cluster), frames_max_(frames_max) {
  record_.nodes = cluster.nodes();
  record_.faults = cluster.plan().faults;
  cluster.network().set_observer([this](const sim::frame_event& event) { on_frame(event); });
  cluster.world().add_check("trace", [this]() -> std::optional<std::string> {
    sample_nodes();
    return std::nullopt;
  });
}

void trace_recorder::sample_nodes() {
  for (const auto& name : record_.nodes) {
    auto& node = cluster_.node(name);
    std::string state = "starting";
    std::uint64_t epoch = 0;
    if (!node.running()) state = "down";
    for (const auto* replica : node.replicas()) {
      const auto now = replica->view();
      state = now.role;
      epoch = now.epoch.value;
    }
    if (node.paused()) state = "paused";
    auto& lane = lanes_[name];
    if (lane.state == state && lane.epoch == epoch) continue;
    const auto now = cluster_.now();
    if (!lane.state.empty())
      record_.spans.push_back({name, lane.state, lane.epoch, lane.since, now});
    lane = {std::move(state), epoch, now};
  }
}

void trace_recorder::on_frame(const sim::frame_event& event) {
  if (event.type == capnp::typeId<message::Heartbeat>()) return;
  // The recorded nodes have the lowest indexes. A node that a test adds later has no lane.
  if (event.from >= record_.nodes.size() || event.to >= record_.nodes.size()) return;
  if (record_.frames.size() >= frames_max_) {
    ++record_.frames_omitted;
    return;
  }
  record_.frames.push_back({record_.nodes[event.from], record_.nodes[event.to],
                            type_name(event.type), event.sent_at, event.arrives_at, event.result});
}

trace_record trace_recorder::record(const std::string& failure) const {
  auto result = record_;
  result.length = cluster_.now();
  result.failure = failure;
  for (const auto& [name, lane] : lanes_)
    result.spans.push_back({name, lane.state, lane.epoch, lane.since, result.length});
  for (const auto& entry : cluster_.world().timeline().entries())
    if (entry.level != severity::debug && entry.level != severity::info)
      result.events.push_back(entry);
  return result;
}

}  // namespace understudy
