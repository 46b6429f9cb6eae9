#include "actors/multi_writer/reporting.hpp"

#include <chrono>
#include <string_view>

namespace us::multi_writer {

namespace {

std::uint64_t in_ms(duration length) {
  return static_cast<std::uint64_t>(length / std::chrono::milliseconds{1});
}

/// How many entries of `all` are not in `some`.
std::uint64_t lacking(const crdt::version_vector& some, const crdt::version_vector& all) {
  std::uint64_t sum = 0;
  for (const auto& last : all.difference(some).dots()) sum += last.number - some[last.origin];
  return sum;
}

std::string_view name_of(crdt::conflict_kind kind) {
  switch (kind) {
    case crdt::conflict_kind::created_both: return "created-both";
    case crdt::conflict_kind::updated_both: return "updated-both";
    case crdt::conflict_kind::erased_updated: return "erased-updated";
    case crdt::conflict_kind::cleared_updated: return "cleared-updated";
  }
  return "unknown";
}

/// How long another replica may lack something while it is heard, before people are told.
constexpr duration lag_told_after = std::chrono::seconds{10};

void measure_lag(const node_context& node, const group& of, const store& own,
                 const exchange::peer_view& peer) {
  const auto name = node.name_of(peer.node);
  const auto gauge = [&](const char* called, const char* help) {
    return node.metrics->make_gauge(called, help, of.labels({{"peer", name}}));
  };
  const auto entries = lacking(peer.has, own.records().applied());
  gauge("understudy_peer_lag_entries", "How many entries of this replica another one lacks")
      .set(static_cast<double>(entries));
  gauge("understudy_peer_lag_bytes", "Their length, as far as the log here reaches back")
      .set(static_cast<double>(own.contents().bytes_beyond(peer.has)));
  auto seconds = gauge("understudy_peer_lag_seconds",
                       "For how long another replica has lacked something of this one");
  const auto told = std::chrono::duration<double>(lag_told_after).count();
  const auto before = seconds.value();
  const auto now = std::chrono::duration<double>(peer.lag).count();
  seconds.set(now);
  if (!peer.heard || (before >= told) == (now >= told)) return;
  const auto writes = " writes of " + of.name() + " that " + node.name + " has";
  node.ports.log->write(severity::event, now >= told
                                             ? name + " has lacked" + writes + " for 10 s, now " +
                                                   std::to_string(entries) + " of them"
                                             : name + " has caught up: it had lacked" + writes);
}

}  // namespace

std::uint64_t entries_in(const crdt::version_vector& applied) {
  return lacking({}, applied);
}

void fill_settings(message::ServiceStatus::Builder into, const node_context& node,
                   const group& of) {
  us::fill_settings(into, of.service.name(), of.partition, of.acknowledge,
                    of.limits.log.sync_interval);
  into.setMembersCommitted(true);
  auto members = into.initMembers(static_cast<unsigned>(of.replicas.size()));
  for (unsigned i = 0; i < members.size(); ++i) {
    members[i].setName(node.name_of(of.replicas[i]));
    members[i].setKind(std::string{of.words.replica});
  }
}

void fill_state(message::ServiceStatus::Builder into, const node_context& node, store& of,
                const exchange& others) {
  fill_disk(into, of.log(), &of.losses());
  const auto& applied = of.records().applied();
  into.setAppliedIndex(entries_in(applied));
  into.setCommitIndex(entries_in(of.on_disk()));
  into.setRecords(of.records().size());
  const auto peers = others.peers();
  auto list = into.initReplicas(static_cast<unsigned>(peers.size()));
  for (unsigned i = 0; i < list.size(); ++i) {
    list[i].setNode(node.name_of(peers[i].node));
    list[i].setInSync(peers[i].heard);
    list[i].setLagEntries(lacking(peers[i].has, applied));
    list[i].setLagMillis(in_ms(peers[i].lag));
    list[i].setMatchIndex(entries_in(peers[i].has));
  }
}

void measure(const node_context& node, const group& of, store& own, const exchange& others,
             std::size_t contested) {
  auto& metrics = *node.metrics;
  metrics
      .make_gauge("understudy_contested_records",
                  "Records of which it is not decided yet whose write has no effect", of.labels())
      .set(static_cast<double>(contested));
  measure_losses(metrics, of.labels(), own.losses());
  for (const auto& peer : others.peers()) measure_lag(node, of, own, peer);
}

void count_conflict(const node_context& node, const group& of, const crdt::conflict& met) {
  const std::string kind{name_of(met.kind)};
  node.metrics
      ->make_counter("understudy_conflicts_total",
                     "Writes of one record that had not seen each other",
                     of.labels({{"kind", kind}}))
      .add();
  node.ports.log->write(severity::debug, "conflict",
                        {{"service", of.name()}, {"kind", kind}, {"key", met.key}});
}

}  // namespace us::multi_writer
