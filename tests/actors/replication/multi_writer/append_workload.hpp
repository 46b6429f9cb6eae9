#pragma once
/// A list-append workload for the multi-writer patterns, and two checkers of its history. The
/// technique is that of Elle (Kingsbury and Alvaro, 2020): each write appends a unique id to the
/// list that the handler read, so the final list of a record names exactly the surviving writes.
///
/// Most keys are written for a fraction of a second and then left alone, so that later writes do
/// not destroy the evidence. Filler writes cause log compaction and snapshot transfers. The
/// workload runs with replication_pattern::leader_leader and ::leaderless, on one partition. The
/// fault plan must not destroy disks, because a disk takes its loss journal along.

#include <understudy/testing.hpp>

#include "actors/replication/losses/loss_files.hpp"
#include "runtime/core/config/patterns.hpp"

#include <algorithm>
#include <map>
#include <random>
#include <set>
#include <sstream>
#include <string>
#include <vector>

#include "tests/support/record_counter.capnp.h"

namespace understudy::append_workload {

using write_id = std::int64_t;
using id_list = std::vector<write_id>;

/// Returns a service of lists, which borrows the counter's schema. Add appends a positive amount to
/// the list, or deletes the record if the amount is negative, and replies with the previous list.
/// The text after a space in the name is padding. Get replies with one line for each sibling.
inline service list_service() {
  using text = counter::Get;
  service lists{"lists"};
  lists.last_write_wins<text>();
  lists.on<counter::Add, text>(
      [](counter::Add::Reader add) {
        const std::string name = add.getName();
        return name.substr(0, name.find(' '));
      },
      [](record<text>& list, counter::Add::Reader add, text::Builder reply) {
        const std::string before = list.read().getName();
        reply.setName(before);
        if (add.getAmount() < 0) return list.erase();
        list.edit().setName(add.getAmount() == 0 ? ""
                                                 : before + std::to_string(add.getAmount()) + " ");
      });
  lists.on<counter::Get, text>([](counter::Get::Reader get) { return get.getName(); },
                               [](record<text>& list, counter::Get::Reader, text::Builder reply) {
                                 list.read_only();
                                 std::string lines;
                                 for (const auto each : list.siblings())
                                   lines += std::string{each.getName()} + "\n";
                                 reply.setName(lines);
                               });
  return lists;
}

inline id_list parse_ids(const std::string& line) {
  std::istringstream in{line};
  id_list ids;
  for (write_id id = 0; in >> id;) ids.push_back(id);
  return ids;
}

inline bool contains(const id_list& ids, write_id id) {
  return std::ranges::find(ids, id) != ids.end();
}

struct operation {
  write_id id;       ///< Negative for a delete.
  std::string node;  ///< The client's node.
  call_result<counter::Get> call;
};

struct record_history {
  std::vector<operation> operations;
  std::vector<id_list> siblings;  ///< The final versions, winner first.
  std::vector<loss> losses;       ///< The items of all loss journals that name the record.
};

struct history {
  std::map<std::string, record_history> records;
  /// The nodes that have logged that their loss journal may be incomplete.
  std::set<std::string> incomplete_journals;
  bool logs_are_compacted = true;
};

/// Returns the options of a three-node cluster with long and overlapping faults that keep disks.
inline cluster_options faulty_cluster(replication_pattern replication) {
  using namespace std::chrono_literals;
  const generator_options faults{.level = intensity::rough,
                                 .length = 8s,
                                 .gap_min = 100ms,
                                 .gap_max = 900ms,
                                 .lasts_min = 200ms,
                                 .lasts_max = 4s,
                                 .weights = {{fault_kind::replace, 0},
                                             {fault_kind::restore_backup, 0},
                                             {fault_kind::disk_rollback, 0},
                                             {fault_kind::clone, 0}}};
  return {.plan = fault_plan{{}, 8s, faults},
          .replication = replication,
          .conflicts = conflict_policy::siblings};
}

/// Returns `options` with a retention so long that no jump of a clock makes a snapshot due by age.
inline cluster_options without_aging(cluster_options options) {
  options.configure = [](cluster_config& config) {
    config.log.retain_for = std::chrono::days{3650};
  };
  return options;
}

/// Runs the workload under the fault plan, heals the cluster and collects the history.
class runner {
 public:
  /// `filler_bytes` is the size of the filler write of each round. With 0, no log is compacted.
  runner(const cluster_options& options, std::size_t filler_bytes)
      : cluster_(filler_bytes > 0 ? options : without_aging(options), list_service),
        random_(options.seed),
        filler_bytes_(filler_bytes) {
    journal_directory_ =
        "lists" + std::string{traits_of(options.replication).directory_suffix} + "/losses";
    history_.logs_are_compacted = filler_bytes > 0;
  }

  history run() {
    using namespace std::chrono_literals;
    cluster_.run_every(40ms, [this] {
      if (writing_) write_round();
      collect_events();
      return true;
    });
    cluster_.run_safety_phase();
    writing_ = false;
    cluster_.run_liveness_phase();
    cluster_.advance(8s);  // Pending requests time out, and conflicts are decided.
    read_records();
    for (const auto& node : cluster_.nodes()) read_journal(node);
    return history_;
  }

 private:
  call_result<counter::Get> submit(const std::string& node, const std::string& name, write_id id) {
    return cluster_.client_at(node).call<counter::Add, counter::Get>([&](auto add) {
      add.setName(name);
      add.setAmount(id);
    });
  }

  /// Writes once at each node. Keys that start with "d" also receive deletes.
  void write_round() {
    ++round_;
    for (const auto& node : cluster_.nodes()) {
      if (!cluster_.node(node).running()) continue;
      const auto kind = random_() % 10;
      const auto key = kind == 0  ? "hot" + std::to_string(round_ / 60)
                       : kind < 6 ? "k" + std::to_string(round_ / 2 + random_() % 4)
                                  : "d" + std::to_string(round_ / 4 + random_() % 2);
      const auto id = kind >= 8 ? -++last_id_ : ++last_id_;
      history_.records[key].operations.push_back({id, node, submit(node, key, id)});
      if (filler_bytes_ > 0)
        submit(node, "filler-" + node + " " + std::string(filler_bytes_, '.'), 0);
    }
  }

  void collect_events() {
    std::istringstream lines{cluster_.world().timeline().text(100)};
    for (std::string line; std::getline(lines, line);)
      for (const auto& node : cluster_.nodes())
        if (line.find("outlasted the log retention") != std::string::npos &&
            line.find(" " + node + ": ") != std::string::npos)
          history_.incomplete_journals.insert(node);
  }

  void read_records() {
    for (auto& [key, record] : history_.records) {
      const auto get = cluster_.client_at("a").call<counter::Get, counter::Get>(
          [&name = key](auto request) { request.setName(name); });
      if (!cluster_.advance_until([&] { return get.done(); }, std::chrono::seconds{10}))
        cluster_.world().fail("cannot read " + key + ": " + get.error_message());
      std::istringstream lines{std::string{get.reply().getName()}};
      for (std::string line; std::getline(lines, line);) record.siblings.push_back(parse_ids(line));
    }
  }

  void read_journal(const std::string& node) {
    auto disk = sim::make_disk_port(std::make_shared<sim::disk_access>(cluster_.node(node).disk()));
    const auto add = [this](const loss& item) {
      for (auto& [key, record] : history_.records)
        if (item.keys.at(0) == key) record.losses.push_back(item);
    };
    EXPECT_TRUE(read_loss_files(*disk, journal_directory_, {add, [](const auto&) {}}));
  }

  history history_;
  simulated_cluster cluster_;
  std::mt19937_64 random_;
  std::size_t filler_bytes_;
  std::string journal_directory_;
  bool writing_ = true;
  std::uint64_t round_ = 0;
  write_id last_id_ = 0;
};

/// Checks that no write that an acknowledged delete had seen is a final version of its record. A
/// concurrent append may carry the id of such a write inside its own, new version.
inline void check_deleted_writes_stay_deleted(const history& run) {
  for (const auto& [key, record] : run.records)
    for (const auto& erase : record.operations) {
      if (erase.id > 0 || !erase.call.done()) continue;
      const auto seen = parse_ids(erase.call.reply().getName());
      for (const auto& version : record.siblings)
        EXPECT_FALSE(contains(seen, version.back()))
            << "write " << version.back() << " of " << key << " returned after delete " << erase.id;
    }
}

namespace detail {

/// Compares the losses of one record with the journals of all nodes, because a replica with a full
/// or slow disk forwards its clients' requests. An item without a request names no write, so such
/// items are compared by their number.
inline void check_journal(const history& run, const std::string& key) {
  const auto& record = run.records.at(key);
  const auto survivors = record.siblings.empty() ? id_list{} : record.siblings.front();
  const auto where = "record " + key;
  id_list listed;
  std::size_t anonymous = 0;
  for (const auto& item : record.losses) {
    if (item.body.empty()) {
      ++anonymous;
      continue;
    }
    capnp::FlatArrayMessageReader body{as_words(item.body)};
    listed.push_back(body.getRoot<counter::Add>().getAmount());
    EXPECT_FALSE(contains(survivors, listed.back()))
        << where << ": surviving write " << listed.back() << " is listed";
  }
  const bool may_omit = run.logs_are_compacted && !run.incomplete_journals.empty();
  std::size_t possibly_lost = 0;
  id_list required;
  for (const auto& write : record.operations) {
    if (contains(survivors, write.id) || contains(listed, write.id)) continue;
    ++possibly_lost;
    const bool is_sibling = std::ranges::any_of(
        record.siblings, [&](const id_list& version) { return version.back() == write.id; });
    // A delete also removes siblings that its reply does not show, and those are not lost.
    const bool may_be_deleted = key.starts_with("d");
    if (write.call.done() && (is_sibling || (!may_omit && !may_be_deleted)))
      required.push_back(write.id);
  }
  EXPECT_LE(anonymous, run.logs_are_compacted ? possibly_lost : 0)
      << where << ": too many writes are listed without their request";
  EXPECT_LE(required.size(), anonymous)
      << where << ": lost writes are not listed: " << testing::PrintToString(required);
}

}  // namespace detail

/// Compares the loss journals with the true losses, within the bounds of
/// docs/reference/recovery.md:
/// - No write that the final version of a record contains or was built on is listed.
/// - An acknowledged write that remains as a losing sibling is always listed.
/// - Every other acknowledged lost write is listed, unless the log was compacted and a node has
///   logged that its journal may be incomplete.
inline void check_loss_journals(const history& run) {
  for (const auto& [key, record] : run.records) detail::check_journal(run, key);
}

}  // namespace understudy::append_workload
