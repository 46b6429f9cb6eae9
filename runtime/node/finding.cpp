#include "runtime/node/finding.hpp"

#include "runtime/node/finding_code.hpp"

#include <algorithm>
#include <map>

namespace understudy {

namespace {

constexpr auto healthy = health_level::healthy;
constexpr auto degraded = health_level::degraded;
constexpr auto unavailable = health_level::unavailable;

#define ROW(name) finding_code::name, #name
constexpr finding_kind finding_table[] = {
    // Outages whose cause the sentence names. outage_finding() in verdict.cpp lists the values of
    // all rows about partitions.
    {ROW(no_response), unavailable, "no node responds",
     "start the nodes, or check their admin addresses and the network"},
    {ROW(not_initialized), unavailable,
     "{nodes} {has|have} no data, and {waits|wait} for a cluster< ({0})>",
     "if the cluster is new, start all nodes and run the command init; otherwise start the other "
     "nodes, restore the data directory, or add a new node with run --join",
     /*makes_unready=*/true},
    {ROW(frozen), unavailable, "{0} rejects requests, because a backup has frozen it",
     "if the backup was interrupted, repeat it; otherwise use the new cluster, or stop that "
     "cluster and run the command backup --unfreeze"},
    {ROW(restoring), unavailable, "{0} rejects all requests, because a restore has not finished",
     "wait for the command restore, or run it again if it was interrupted"},
    {ROW(recovery_unfinished), unavailable,
     "{0} {1} no leader, because a recovery has not finished",
     "start any stopped survivor, and wait a few seconds<; if nothing changes, repeat {3}>"},
    {ROW(only_copy_lost), unavailable, "{0} {1} no working replica: {2}",
     "restore the data directory of {nodes} or a backup<, or see what {3} would keep>"},
    {ROW(quorum_lost), unavailable,
     "{0} {1} lost {7} quorum, because {nodes} lost {its disk|their disks}",
     "restore these disks<, or run {3}>"},
    {ROW(no_quorum), unavailable,
     "{0} {1} no quorum, because {node|nodes} {nodes} {is|are} unreachable ({5} are needed)<; {2}>",
     "start {4}, or repair the network<; if a majority is lost for good, use {3}><; heartbeats of "
     "{6} arrived moments ago, so check for packet loss and a wrong MTU>"},
    {ROW(no_lease_quorum), unavailable,
     "no node {0}, because {node|nodes} {nodes} {is|are} unreachable",
     "start {4}, or repair the network<; if a majority is lost for good, use {3}>"},
    {ROW(no_eligible_holder), unavailable, "no node {0}: {1}", "{2}"},
    {ROW(name_down), unavailable, "queries for {0} get {1}, because {2}",
     "start or repair {3}, or correct the check"},

    // Disks.
    {ROW(disk_stalled), degraded, "the disk of {nodes} has been stalled for {0} ms",
     "check or replace the disk of {nodes}", /*makes_unready=*/true},
    {ROW(disk_full), degraded,
     "the {disk|disks} of {nodes} {is|are} full, and the {node rejects|nodes reject} writes",
     "free some space, delete records, or add nodes"},
    {ROW(disk_slow), degraded,
     "the disk of {nodes} is slow: a sync takes {0} ms, and {1} ms on most nodes",
     "check or replace the disk of {nodes}"},
    {ROW(lease_file_failing), degraded, "{nodes} cannot write the lease file of {0}: {1}",
     "free some space on {nodes}, or repair its data directory"},
    {ROW(view_not_stored), degraded,
     "{nodes} cannot store the cluster view, so {its|their} moves wait: {0}",
     "free some space on the disk of {nodes}, or stop the node and remove it"},
    {ROW(last_copy), degraded,
     "{nodes} {has|have} set aside the last copy of committed writes in {0}",
     "restore or delete these directories; see \"The last copy\" in docs/operate/recovery.md"},

    // Nodes.
    {ROW(metadata_no_quorum), degraded,
     "{node|nodes} {nodes} {is|are} unreachable, so the metadata group has no majority; joins and "
     "moves wait",
     "start {4}, or repair the network<; if the majority is lost for good, use {3}><; heartbeats "
     "of {6} arrived moments ago, so check for packet loss and a wrong MTU>"},
    {ROW(node_unreachable), degraded,
     "{node|nodes} {nodes} {is|are} unreachable<; one more failure can stop {0}><; the other nodes "
     "serve {1}>",
     "start {nodes}, or repair the network<; if {2} is lost for good, add a node with run --join, "
     "and run nodes remove {3}>"},
    {ROW(foreign_node), degraded, "{nodes} {rejects|reject} a foreign node named {0}: {1}",
     "correct the address of {0}, or the data directory of {0} or of {nodes}"},
    {ROW(awaits_cluster), degraded,
     "{nodes} {has|have} no data, and {has|have} not reached the cluster yet",
     "check the network between {nodes} and the other nodes, restore the data directory, or add a "
     "new node with run --join"},
    {ROW(memory_full), degraded,
     "{nodes} {has|have} reached {its|their} memory limit, and {rejects|reject} writes that add "
     "data",
     "<{0} messages {1} are waiting for {2}: if they are a runaway chain, run `pending park {2} "
     "{1} --discard`; otherwise >delete records, raise memory_max, or add nodes"},
    {ROW(too_many_files), degraded,
     "{nodes} {has|have} too many open files, and {rejects|reject} connections",
     "close idle clients, or raise the limit on open files"},
    {ROW(actor_failing), degraded, "{0} on {nodes} keeps failing: {1}",
     "remove the cause; the actor is started again until it works"},
    {ROW(hook_failing), degraded, "the hook {0} fails on {nodes}: {1}",
     "repair the hook, which is retried; its output is in the log of {nodes}"},
    {ROW(hook_unconfirmed), degraded,
     "the hook active kept failing when {nodes} was last active: {0}",
     "repair the hook; `guard handover` tries it again"},

    // Links.
    {ROW(link_cut), degraded,
     "{nodes} {receives|receive} no heartbeats from {0}<, and {1} none from {nodes}>",
     "check the network between {nodes} and {0}"},
    {ROW(link_lossy), degraded,
     "the link from {nodes} to {0} loses or delays packets: many round trips take {1} ms instead "
     "of {2} ms",
     "check the network between {nodes} and {0}"},
    {ROW(profile_too_fast), degraded,
     "the profile does not fit the network: the round trip from {nodes} to {0} takes {1} ms, and "
     "the election timeout is {2} ms",
     "<set profile = \"{3}\", without a shorter election_timeout_min_ms><raise "
     "election_timeout_min_ms to four round trips ({4} ms)>"},
    {ROW(node_silent), degraded,
     "{node|nodes} {nodes} {sends|send} heartbeats, but {does|do} not report {its|their} status",
     "check the load of {nodes} and the network to {nodes}"},
    {ROW(dial_failed), degraded, "{nodes} cannot reach {0} at {1}",
     "check that {0} runs at this address"},

    // Outages that may follow from the findings above.
    {ROW(cannot_commit), unavailable, "{0} {1} no quorum<: {2}>",
     "free some space on a full disk, and check the other disks and the network<; if nothing "
     "changes, run {3}>"},
    {ROW(no_leader), unavailable, "{0} {1} no leader<: {2}>",
     "wait a few seconds; if nothing changes, read the events of the nodes<, and run {3} if the "
     "missing data is lost for good>"},
    {ROW(too_few_replicas), unavailable, "{0} {1} too few working replicas<: {2}>",
     "wait a few seconds; if nothing changes, read the events of the nodes<, and run {3} if the "
     "missing data is lost for good>"},
    {ROW(awaits_rebuild), unavailable,
     "{0} {1} too few working replicas, because nodes have left the cluster<: {2}>",
     "wait for the rebuild; if too few nodes remain, add one with run --join<; if nothing changes, "
     "run {3}>"},
    {ROW(no_holder), unavailable, "no node {0}",
     "wait a few seconds; if nothing changes, read the events of the nodes<, and run {3} if the "
     "missing data is lost for good>"},
    {ROW(unserved), unavailable,
     "the writes to {0}< and {1} more partitions> get no response through any node",
     "check the disks, the network and the load of the nodes"},

    // Other problems.
    {ROW(split_brain), degraded, "{0} is active on {nodes} at once",
     "repair the network between these nodes"},
    {ROW(no_takeover), degraded, "no node could take over {0} from {nodes}: {1}", "{2}"},
    {ROW(no_standby), degraded, "no standby could take over the address of {0}, because {1}",
     "repair the node or its interface; after a failure to add the address, also restart the node"},
    {ROW(no_standby_majority), degraded,
     "no standby could take over the address of {0}, because {1} of {2} replicas would be no "
     "majority",
     "start the unreachable nodes, or repair the network"},
    {ROW(safety_differs), degraded, "the files of {nodes} and {0} differ in {1}",
     "give all nodes the same file, and restart those that still use another"},
    {ROW(name_servers_disagree), degraded,
     "the name servers disagree: queries for {0} get {1} from {nodes}, for which {2}",
     "check the network from {nodes} to the backends and to the other nodes"},
    {ROW(backend_down), degraded, "{0} has {1} of {2} backends left, because {3}",
     "start or repair {4}, or correct the check"},
    {ROW(checks_pending), degraded,
     "{nodes} {answers|answer} SERVFAIL until {its|their} first checks have completed",
     "wait for the timeout of the checks", /*makes_unready=*/true},
    {ROW(step_missing), degraded, "the program of {nodes} lacks the step {1} of {0}, which {2}",
     "finish the upgrade, declare a renamed step with .formerly(\"{1}\"), or run `entities fail` "
     "for each key of `entities list {0} --needs-step {1}`"},
    {ROW(handler_missing), degraded, "no running node has a handler for the pending work {0}",
     "restore the handler, or run `pending park {0}`"},
    {ROW(clock_skew), degraded, "the clock of {nodes} is off by {0} s",
     "synchronize the clock of {nodes}"},
    {ROW(certificate), degraded, "the certificate of {nodes} needs attention: {0}",
     "renew the certificate"},
    {ROW(restart_needed), degraded,
     "{nodes} {needs|need} a restart for the changed setting {0}< and {1} more>",
     "restart {nodes}, and wait for /readyz before you restart the next node"},
    {ROW(messages_blocked), degraded, "messages of {0} are waiting on {nodes}: {1}",
     "remove the obstacle, and the delivery resumes; `pending list` and `entities inspect` show "
     "the work, and `pending retry` retries a failed effect now"},
    {ROW(task_parked), degraded, "{0} is parked on {nodes} after two crashes",
     "fix the task, then run dead-letters resume"},
    {ROW(metadata_unavailable), degraded, "{0}; joins and moves wait", "{1}"},
    {ROW(services_not_added), degraded,
     "{nodes} cannot add {its|their} new services to the cluster: {0}",
     "the services then start by themselves"},
    {ROW(no_room), degraded, "replicas cannot be rebuilt or moved: {0}", "{1}"},
    {ROW(move_stuck), degraded, "{0}", "remove the cause, or give up the moves with nodes cancel"},
    {ROW(replicas_missing), degraded, "{0} has partitions with fewer than {1} replicas",
     "if too few nodes remain, add one with run --join; otherwise wait for the rebuild"},
    {ROW(departure_blocked), degraded, "{nodes} cannot leave: {0}",
     "{1}, or run nodes undrain {nodes}"},
    {ROW(replica_behind), degraded, "{0} {1} not up to date on {nodes}",
     "wait for the replicas to catch up before you stop another node<; if they wait for a node "
     "that has left the cluster, run {2}>"},
    {ROW(requests_refused), degraded, "a request to {0} through {nodes} has just been refused: {1}",
     "reduce the load; `pending list` shows whether messages or effects queue up, and for which "
     "receiver"},
    {ROW(requests_failed), degraded, "a request to {0} through {nodes} has just failed: {1}",
     "check the disks, the network and the load of the nodes"},
    {ROW(unknown), degraded, "{0}", "{1}"},

    // The verdict about a healthy cluster, and the warnings.
    {ROW(ok), healthy, "{0} up, and every service is available<; {1} moving>", ""},
    {ROW(links_slow), healthy,
     "the links of {nodes} are slow: a round trip to a majority takes {0} ms, and {1} ms from most "
     "nodes",
     "check the network, unless {nodes} is in a distant region"},
    {ROW(profile_tight), healthy,
     "the profile does not fit the network: the round trip from {nodes} to {0} takes {1} ms, and "
     "the election timeout is {2} ms",
     "<set profile = \"{3}\", without a shorter election_timeout_min_ms><raise "
     "election_timeout_min_ms to four round trips ({4} ms)>"},
    {ROW(maintenance_not_stored), healthy, "{nodes} cannot write the lease file of {0}: {1}",
     "free some space on {nodes}, or repair its data directory"},
    {ROW(timing_differs), healthy, "the files of {nodes} and {0} differ in {1}",
     "give all nodes the same file, and restart those that still use another"},
    {ROW(hook_missing), healthy, "the hook {0} cannot run on {nodes}: {1}",
     "install the program and make it executable, or correct the table [hook]"},
    {ROW(hook_failed_before), healthy,
     "the hook active kept failing when {nodes} was last active: {0}",
     "repair the hook; `guard handover` tries it again"},
    {ROW(address_unfit), healthy, "{nodes} cannot hold the address of {0}: {1}",
     "repair the node or its interface; after a failure to add the address, also restart the node"},
    {ROW(address_failed_before), healthy, "{nodes} failed to add the address of {0} last time: {1}",
     "repair the node or its interface; after a failure to add the address, also restart the node"},
    {ROW(two_replicas), healthy,
     "no standby could take over the address of {0}, because {1} of {2} replicas would be no "
     "majority",
     "run three replicas, one of which may be a witness"},
    {ROW(check_outvoted), healthy,
     "the check of {0} passes on other nodes, but fails on {nodes}: {1}",
     "check the network from {nodes} to the backends"},
    {ROW(singleton_failed), healthy, "{0} has failed on its preferred node {nodes}: {1}",
     "remove the cause; each further attempt on {nodes} ends the instance that runs on another "
     "node"},
    {ROW(zone_imbalance), healthy, "{0} of the replicas of {1}",
     "spread the nodes evenly over three zones, so that one zone can fail"},
    {ROW(moves_paused), healthy, "all moves are paused, so no replica is rebuilt",
     "run nodes resume"},
    {ROW(no_spare_room), healthy, "{0}", "{1}"},
    {ROW(step_missing_in_upgrade), healthy,
     "the program of {nodes} lacks the step {1} of {0}, which {2}",
     "finish the upgrade, declare a renamed step with .formerly(\"{1}\"), or run `entities fail` "
     "for each key of `entities list {0} --needs-step {1}`"},
    {ROW(entity_type_missing), healthy,
     "{0} stores entities of the type {1}, which no running node knows",
     "to use or erase them, register the type again"},
    {ROW(work_parked), healthy, "the work for {0} is parked",
     "<`pending list` shows {2}; >run `pending unpark< {1}>` once the cause is fixed"},
    {ROW(keys_evicted), healthy,
     "{nodes} {evicts|evict} idempotency keys of {0} within {1} s, so a retry may run twice",
     "raise idempotency_memory, which the partitions of {0} share equally"},
    {ROW(idle_processes), healthy,
     "the cluster has {0} processes but {1}, so at most {2} of them can run handlers",
     "restore a backup into a cluster with more partitions, or remove processes with `nodes "
     "remove` and lower --processes; http_threads uses more cores without more processes"},
    {ROW(unknown_warning), healthy, "{0}", "{1}"},
};
#undef ROW

static_assert(std::ranges::all_of(finding_table,
                                  [](const finding_kind& each) {
                                    return static_cast<int>(each.code) == &each - finding_table;
                                  }),
              "the rows must have the order of finding_code");

/// Returns the text for the placeholder `name`, which is given without its braces.
std::string placeholder_text(std::string_view name, const finding& found) {
  if (name == "nodes") return join_names(found.nodes);
  if (const auto bar = name.find('|'); bar != name.npos)
    return std::string{found.nodes.size() == 1 ? name.substr(0, bar) : name.substr(bar + 1)};
  const auto index = static_cast<std::size_t>(name[0] - '0');
  return index < found.values.size() ? found.values[index] : "";
}

std::string fill_in(std::string_view pattern, const finding& found) {
  std::string text;
  std::size_t part_start = 0;
  bool is_part_complete = true;
  for (std::size_t i = 0; i < pattern.size(); ++i) {
    if (pattern[i] == '<') {
      part_start = text.size();
      is_part_complete = true;
    } else if (pattern[i] == '>') {
      if (!is_part_complete) text.resize(part_start);
    } else if (pattern[i] == '{') {
      const auto end = pattern.find('}', i);
      const auto value = placeholder_text(pattern.substr(i + 1, end - i - 1), found);
      is_part_complete &= !value.empty();
      text += value;
      i = end;
    } else {
      text += pattern[i];
    }
  }
  return text;
}

}  // namespace

const char* name_of(health_level level) {
  constexpr const char* names[] = {"healthy", "degraded", "unavailable"};
  return names[static_cast<std::size_t>(level)];
}

std::span<const finding_kind> finding_kinds() {
  return finding_table;
}

const finding_kind& kind_of(finding_code code) {
  return finding_table[static_cast<std::size_t>(code)];
}

const char* name_of(finding_code code) {
  return kind_of(code).name;
}

std::optional<finding_code> parse_finding_code(std::string_view name) {
  for (const auto& each : finding_table)
    if (name == each.name) return each.code;
  return std::nullopt;
}

finding::finding(finding_code kind, std::vector<std::string> names, std::vector<std::string> texts)
    : code(kind),
      nodes(std::move(names)),
      values(std::move(texts)),
      level(kind_of(kind).level),
      reason(fill_in(kind_of(kind).sentence, *this)),
      next_step(fill_in(kind_of(kind).advice, *this)) {}

std::vector<finding> rank_and_merge(std::vector<finding> found) {
  std::ranges::stable_sort(found, {}, &finding::code);
  std::vector<finding> merged;
  std::map<std::pair<finding_code, std::vector<std::string>>, std::size_t> positions;
  for (auto& each : found) {
    const auto [at, is_new] = positions.try_emplace({each.code, each.values}, merged.size());
    if (is_new) {
      merged.push_back(std::move(each));
      continue;
    }
    auto& first = merged[at->second];
    for (auto& name : each.nodes)
      if (std::ranges::count(first.nodes, name) == 0) first.nodes.push_back(std::move(name));
    first.reason = fill_in(kind_of(first.code).sentence, first);
    first.next_step = fill_in(kind_of(first.code).advice, first);
  }
  return merged;
}

std::string join_names(const std::vector<std::string>& names, std::string_view conjunction) {
  std::string text;
  for (std::size_t i = 0; i < names.size(); ++i) {
    if (i > 0) text += i + 1 < names.size() ? ", " : " " + std::string{conjunction} + " ";
    text += names[i];
  }
  return text;
}

}  // namespace understudy
