#include "actors/leader_follower/membership/bootstrap.hpp"

#include "actors/leader_follower/election/vote_messages.hpp"
#include "actors/leader_follower/requests/reading.hpp"
#include "runtime/ensure.hpp"
#include "runtime/probe.hpp"

#include "messages/members.capnp.h"

namespace us {

namespace {

using namespace std::chrono_literals;

constexpr duration complain_after = 3s;

/// Why the group does not begin. Either it is new, or all its disks are missing, which looks the
/// same from here.
std::string describe_wait(bootstrap_actor* self) {
  std::vector<std::string> missing;
  for (const auto& member : self->node().nodes)
    if (member.id != self->node().id && !self->state.peer_states.contains(member.id))
      missing.push_back(member.name);
  return missing.empty() ? no_data_text(self->group().service.name()) : waits_text(missing);
}

/// All members find the same: the first of them tells people.
void report_bootstrap(bootstrap_actor* self) {
  const auto& node = self->node();
  node.ports.log->write(
      node.nodes.front().id == node.id ? self->group().of_common() : severity::info,
      begins_empty_text(self->group().service.name()));
}

void become(bootstrap_actor* self, standing_kind kind, std::vector<initial_member> initial_members) {
  self->state.decided = true;
  auto next = self->store().standing;
  next.kind = kind;
  next.initial_members = std::move(initial_members);
  store_standing_durably(self, std::move(next), [self, kind] {
    self->retire(role::follower, kind == standing_kind::member ? "the group is founded"
                                                               : "the group exists already");
  });
}

void decide(bootstrap_actor* self) {
  auto& s = self->state;
  if (s.decided || self->ending()) return;
  const auto& own = self->store().standing;
  std::vector<initial_member> initial_members;
  switch (rules::decide_bootstrap(self->node().id, own, s.peer_states, self->node().nodes.size())) {
    case rules::bootstrap_decision::waits: return;
    case rules::bootstrap_decision::recovers:
      probe(rare::disk_lost);
      self->node().ports.log->write(self->group().of_common(),
                                    self->node().name +
                                        " has an empty data directory although the group exists: "
                                        "it votes for nobody until it "
                                        "has caught up. If it is new, add it with `members add`");
      return become(self, standing_kind::recovering, {});
    case rules::bootstrap_decision::founds:
      if (self->group().existing) return;
      report_bootstrap(self);
      initial_members.push_back({self->node().id, own.disk});
      for (const auto& [node, peer_state] : s.peer_states) initial_members.push_back({node, peer_state.disk});
      return become(self, standing_kind::member, std::move(initial_members));
    case rules::bootstrap_decision::joins:
      report_bootstrap(self);
      return become(self, standing_kind::member,
                    rules::find_initial_members(self->node().id, own, s.peer_states));
  }
}

void complain(bootstrap_actor* self) {
  self->state.complained = self->now();
  const bool every = self->state.peer_states.size() + 1 >= self->node().nodes.size();
  self->node().ports.log->write(
      self->group().of_common(),
      self->node().name + ": " + self->state.waits +
          (every ? "" : ". If the cluster exists, add this node with `members add`"));
}

void ask(bootstrap_actor* self) {
  if (self->state.decided || self->ending()) return;
  std::vector<node_id> others;
  for (const auto& member : self->node().nodes) others.push_back(member.id);
  self->broadcast<message::StandingQuery>(others, [self](message::StandingQuery::Builder query) {
    query.setDisk(self->store().standing.disk);
  });
  if (auto reason = describe_wait(self); reason != self->state.waits)
    self->announce({}, self->state.waits = std::move(reason));
  if (self->now() - self->state.complained > complain_after) complain(self);
  self->after(duration{self->node().timing.leader_heartbeat}, [self] { ask(self); });
}

void handle_reply(bootstrap_actor* self, message::StandingReply::Reader reply, const sender& from) {
  if (reply.getAsker() != self->store().standing.disk)
    return;  // sent to a directory that is no more
  if (auto peer_state = read_standing(reply)) {
    self->state.peer_states[from.node] = std::move(*peer_state);
    decide(self);
  }
}

}  // namespace

void bootstrap_state::check_invariants(const replica_store& store) const {
  if (!decided) ensure(!store.standing.votes());
  ensure(store.commit.none(), store.commit.value);
}

caf::behavior bootstrap(bootstrap_actor* self) {
  self->attach_log();
  self->announce({});
  self->state.complained = self->now();
  auto pass = [self](const frame& f, const sender& from) { redirect(*self, f, from, {}); };
  dispatch_table table{{
      on<message::StandingReply>(std::bind_front(handle_reply, self)),
      on_frame<message::SubmitBatch>(pass),
      on_frame<message::OpenSession>(pass),
  }};
  auto behavior = self->serve_role(std::move(table),
                                   {.on_status = [self](message::ServiceStatus::Builder status) {
                                     if (!self->state.waits.empty())
                                       status.setReason(self->state.waits);
                                   }});
  ask(self);
  decide(self);
  return behavior;
}

}  // namespace us
