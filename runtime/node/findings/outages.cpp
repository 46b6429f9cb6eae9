// The helpers at the top build the phrases that several outages share. Each public function then
// words one outage: a reason, which says what does not serve and why, and a next step. if_known()
// leaves out a clause whose fact is empty.

#include "runtime/node/findings/outages.hpp"

#include "runtime/core/ensure.hpp"
#include "runtime/node/findings/finding_code.hpp"
#include "runtime/node/findings/wording.hpp"

#include <fmt/format.h>

namespace understudy::findings {

namespace {

/// Outages are grouped before they are worded, so their values only keep them from being merged.
finding outage_finding(finding_code code, const outage_facts& facts, const std::string& reason,
                       const std::string& next_step) {
  return {code, facts.nodes, reason, next_step, {reason, facts.recover_command}};
}

/// Returns, for example, "kv has no leader" for the `lack` "no leader".
std::string subject_has(const outage_facts& facts, std::string_view lack) {
  return fmt::format("{} {} {}", facts.subject, facts.is_plural ? "have" : "has", lack);
}

std::string advise_start(const outage_facts& facts) {
  return fmt::format("start or restart {}, or repair the network", facts.nodes_to_start);
}

/// Lists the ways to regain a quorum, and the one that loses data last.
std::string advise_regaining_quorum(const outage_facts& facts) {
  auto advice = advise_start(facts);
  // Voters without data wait for every node, so even one that has lost its disk must start.
  if (facts.needs_all)
    advice += if_known("; if {} has lost its disk, start it with an empty data directory",
                       join_names(facts.nodes, "or"));
  return advice + if_known("; if a majority is lost for good, use {}", facts.recover_command);
}

std::string hint_at_packet_loss(const outage_facts& facts) {
  return if_known(
      "; heartbeats of {} arrived moments ago, so check for packet loss and a wrong MTU",
      join_names(facts.recently_heard));
}

/// Returns the advice for an outage that usually ends by itself.
std::string advise_waiting(const outage_facts& facts) {
  return "wait a few seconds; if nothing changes, read the events of the nodes" +
         if_known(", and run {} if the missing data is lost for good", facts.recover_command);
}

}  // namespace

finding frozen(const outage_facts& facts) {
  const auto reason = facts.subject + " rejects requests, because a backup has frozen it";
  const auto* next_step =
      "if the backup was interrupted, repeat it; otherwise use the new cluster, or stop that "
      "cluster and run the command backup --unfreeze";
  return outage_finding(finding_code::frozen, facts, reason, next_step);
}

finding restoring(const outage_facts& facts) {
  const auto reason = facts.subject + " rejects requests, because a restore has not finished";
  const auto* next_step = "wait for the command restore, or run it again if it was interrupted";
  return outage_finding(finding_code::restoring, facts, reason, next_step);
}

finding recovery_unfinished(const outage_facts& facts) {
  const auto reason = subject_has(facts, "no leader, because a recovery has not finished");
  const auto next_step = "start any stopped survivor, and wait a few seconds" +
                         if_known("; if nothing changes, repeat {}", facts.recover_command);
  return outage_finding(finding_code::recovery_unfinished, facts, reason, next_step);
}

finding only_copy_lost(const outage_facts& facts) {
  const auto reason = subject_has(facts, "no working replica: ") + facts.detail;
  const auto next_step =
      fmt::format("restore the data directory of {} or a backup{}", join_names(facts.nodes),
                  if_known(", or see what {} would keep", facts.recover_command));
  return outage_finding(finding_code::only_copy_lost, facts, reason, next_step);
}

finding quorum_lost(const outage_facts& facts) {
  const auto reason =
      fmt::format("{} {} quorum, because {} lost {} or unsynced writes", subject_has(facts, "lost"),
                  facts.is_plural ? "their" : "its", join_names(facts.nodes),
                  agree(facts.nodes, "its disk", "their disks"));
  const auto next_step = "restore these disks" + if_known(", or run {}", facts.recover_command);
  return outage_finding(finding_code::quorum_lost, facts, reason, next_step);
}

finding no_quorum(const outage_facts& facts) {
  const auto reason =
      fmt::format("{}, because {} ({} are needed){}{}", subject_has(facts, "no quorum"),
                  are_unreachable(facts.nodes), facts.quorum, if_known("; {}", facts.detail),
                  if_known("; {}", facts.node_error));
  const auto next_step = advise_regaining_quorum(facts) + hint_at_packet_loss(facts);
  return outage_finding(finding_code::no_quorum, facts, reason, next_step);
}

finding no_lease_quorum(const outage_facts& facts) {
  const auto reason = fmt::format("no node {}, because {}{}", facts.subject,
                                  are_unreachable(facts.nodes), if_known("; {}", facts.node_error));
  const auto next_step = advise_regaining_quorum(facts);
  return outage_finding(finding_code::no_lease_quorum, facts, reason, next_step);
}

finding cannot_commit(const outage_facts& facts) {
  const auto reason = subject_has(facts, "no quorum") + if_known(": {}", facts.detail);
  const auto next_step =
      "free some space on a full disk, and check the other disks and the network" +
      if_known("; if nothing changes, run {}", facts.recover_command);
  return outage_finding(finding_code::cannot_commit, facts, reason, next_step);
}

finding no_leader(const outage_facts& facts) {
  const auto reason = subject_has(facts, "no leader") + if_known(": {}", facts.detail);
  const auto next_step = advise_waiting(facts);
  return outage_finding(finding_code::no_leader, facts, reason, next_step);
}

finding too_few_replicas(const outage_facts& facts) {
  const auto reason =
      subject_has(facts, "too few working replicas") + if_known(": {}", facts.detail);
  const auto next_step = advise_waiting(facts);
  return outage_finding(finding_code::too_few_replicas, facts, reason, next_step);
}

finding awaits_rebuild(const outage_facts& facts) {
  const auto reason =
      subject_has(facts, "too few working replicas, because nodes have left the cluster") +
      if_known(": {}", facts.detail);
  const auto next_step = "wait for the rebuild; if too few nodes remain, add one with run --join" +
                         if_known("; if nothing changes, run {}", facts.recover_command);
  return outage_finding(finding_code::awaits_rebuild, facts, reason, next_step);
}

finding no_holder(const outage_facts& facts) {
  const auto reason = "no node " + facts.subject;
  const auto next_step = advise_waiting(facts);
  return outage_finding(finding_code::no_holder, facts, reason, next_step);
}

finding of_outage(finding_code code, const outage_facts& facts) {
  switch (code) {
    case finding_code::frozen: return frozen(facts);
    case finding_code::restoring: return restoring(facts);
    case finding_code::recovery_unfinished: return recovery_unfinished(facts);
    case finding_code::only_copy_lost: return only_copy_lost(facts);
    case finding_code::quorum_lost: return quorum_lost(facts);
    case finding_code::no_quorum: return no_quorum(facts);
    case finding_code::no_lease_quorum: return no_lease_quorum(facts);
    case finding_code::cannot_commit: return cannot_commit(facts);
    case finding_code::too_few_replicas: return too_few_replicas(facts);
    case finding_code::awaits_rebuild: return awaits_rebuild(facts);
    case finding_code::no_holder: return no_holder(facts);
    default:
      ensure(code == finding_code::no_leader, "the code is no outage of a group");
      return no_leader(facts);
  }
}

finding metadata_no_quorum(const outage_facts& facts) {
  const auto reason =
      fmt::format("{}, so the metadata group has no majority; joins and moves wait{}",
                  are_unreachable(facts.nodes), if_known("; {}", facts.node_error));
  const auto next_step =
      advise_start(facts) +
      if_known("; if the majority is lost for good, use {}", facts.recover_command) +
      hint_at_packet_loss(facts);
  return outage_finding(finding_code::metadata_no_quorum, facts, reason, next_step);
}

finding metadata_unavailable(finding_code cause, const outage_facts& facts) {
  const auto found = of_outage(cause, facts);
  return outage_finding(finding_code::metadata_unavailable, facts,
                        found.reason + "; joins and moves wait", found.next_step);
}

}  // namespace understudy::findings
