// The actor has four tasks. Once per second, on_checked() takes a step in each.
//
// 1. It ends the node if the data directory is no longer in place.
// 2. It maintains the *directory id*, by which the cluster tells a node's current directory from an
//    earlier one. An id has a *generation*, and the view *names* one id for each node. An id is
//    *ahead* if its generation is later than that of the named id. create_id() and catch_up_id()
//    store such an id, and announce_id() has the view name it. From then on, the cluster refuses
//    the earlier directory.
// 3. It reports *last copies*: files that a replica has set aside, and that may hold the only copy
//    of committed writes.
// 4. It removes node_file::awaits_keys, once the node's key_checks are settled.

#include "actors/node/data_directory_monitor.hpp"

#include "actors/admin/status/admin_actor.hpp"
#include "actors/admin/status/cluster_health.hpp"
#include "actors/replication/replica/condition.hpp"
#include "runtime/node/cluster/former_member_mark.hpp"
#include "runtime/node/cluster/node_files.hpp"
#include "runtime/node/cluster/view_codec.hpp"
#include "runtime/node/controller_client.hpp"
#include "runtime/node/findings/last_copy.hpp"
#include "runtime/node/findings/notices.hpp"
#include "runtime/storage/quarantine.hpp"
#include "runtime/supervision/supervisor.hpp"

#include <caf/actor_system.hpp>

#include <algorithm>
#include <chrono>
#include <map>
#include <memory>
#include <stdexcept>
#include <utility>

#include "messages/status.capnp.h"

namespace understudy {

namespace {

constexpr duration check_interval = std::chrono::seconds{1};

/// Maps the directory of a replica to the shell patterns of its last copies.
using last_copies = std::map<std::string, std::vector<std::string>>;

class data_directory_monitor final : public node_actor {
 public:
  using node_actor::node_actor;

 protected:
  caf::behavior make_behavior() override {
    register_as(data_directory_monitor_key());
    schedule_check();
    // A node without settings belongs to a simulated_cluster. It gets no directory id, because no
    // operator could empty a directory that is refused.
    if (node().access.settings) create_id();

    // Report the last copies that an earlier run has set aside.
    run_on_lane(
        lane::bulk,
        [disk = node().ports.disk] {
          return find_last_copies(*disk, list_possible_replicas(*disk));
        },
        [this](const last_copies& found) { report(found); });
    return serve({},
                 {[this](const membership_ended& ended) { stop_node(ended.what); },
                  [this](const key_check_failed& check) { quit(permanent_failure(check.reason)); },
                  [this](const last_copy_found& found) { on_last_copy_found(found); }});
  }

 private:
  void on_last_copy_found(const last_copy_found& found) {
    last_copies_.try_emplace(found.directory);
    check_last_copies();
  }

  /// Marks the directory as that of a former member, and stops the node. Stops it even if the mark
  /// cannot be stored, because the peers then reject the next start.
  void stop_node(exclusion what) {
    const auto text = former_member_text(node().name, what);
    run_on_lane(
        lane::bulk, [text, disk = node().ports.disk] { return mark_former_member(*disk, text); },
        [this, text](const status&) { quit(permanent_failure(text)); });
  }

  /// Gives a new directory its id. Repeats itself with each heartbeat, until a view names that id.
  ///
  /// The id must have a later generation than that of the node's previous directory. One look at
  /// the view is not enough for that, because the node's first view may be old, and not name the
  /// previous directory yet. So the id is stored again whenever a view has overtaken it.
  void create_id() {
    if (node().identity->directory_id() != 0) return;
    const auto repeat = [this] { after(node().timing.heartbeat, [this] { create_id(); }); };
    const auto view = node().view();
    const auto* own = view->find(node().id);

    // The id depends on the one that a committed view names.
    if (view->generation() == 0 || own == nullptr) {
      repeat();
      return;
    }

    // The view names the stored id, which is now final.
    if (id_ != 0 && own->directory_id == id_) {
      node().identity->set_directory_id(id_);
      return;
    }

    // The stored id is ahead, and waits for announce_id().
    if (directory_generation(id_) > directory_generation(own->directory_id)) {
      repeat();
      return;
    }

    // Otherwise, store an id of a later generation than the named one.
    run_on_lane(
        lane::bulk,
        [disk = node().ports.disk, named = own->directory_id,
         random = node().ports.random->next()] { return renew_directory_id(*disk, named, random); },
        [this, repeat](const result<std::uint64_t>& stored) {
          if (stored) id_ = *stored;
          repeat();
        });
  }

  /// Advances the id of a directory that is an older copy or disk image of the one that the view
  /// names. The original has advanced its generation since the copy was made, and the copy must get
  /// ahead of that in order to be named.
  void catch_up_id() {
    const auto view = node().view();
    const auto* own = view->find(node().id);
    if (own == nullptr || node().identity->directory_id() == 0 || own->directory_id == id_) return;
    const bool is_ahead = directory_generation(id_) > directory_generation(own->directory_id);
    // An id that is ahead waits for its announcement. A directory that was replaced stays refused.
    if (is_ahead || names_newer_directory(*view, node().id, id_)) return;
    run_on_lane(
        lane::bulk,
        [disk = node().ports.disk, named = own->directory_id, id = id_] {
          return renew_directory_id(*disk, named, id);
        },
        [this](const result<std::uint64_t>& stored) {
          if (!stored) return;
          id_ = *stored;
          node().identity->set_directory_id(id_);
        });
  }

  /// Asks the controller to name this directory's id in the view, if that id is ahead.
  void announce_id() {
    const auto view = node().view();
    const auto* own = view->find(node().id);
    if (own == nullptr || view->generation() == 0) return;
    const bool is_ahead = directory_generation(id_) > directory_generation(own->directory_id);
    if (!is_ahead || now() < next_announcement_at_) return;

    // The announcement outdates the previous directory, so it waits until the replicas have data.
    const auto announce = [this] {
      next_announcement_at_ = now() + node().timing.request_timeout;
      send_cluster_command(
          node(), [this](auto command) { command.setNameDirectory(id_); }, [](const auto&) {});
    };
    post(node().registry->find(admin_key()),
         node_snapshot_query{[self = handle(), announce](const auto& status) {
           if (has_replaced_old_directory(*status)) post(self, task{announce});
         }});
  }

  void schedule_check() {
    after(check_interval, [this] {
      auto& keys = *node().key_checks;
      const bool removes_mark = keys.are_settled() && std::exchange(keys.has_mark, false);
      const auto check = [disk = node().ports.disk, removes_mark] {
        // A mark that stays only repeats the check after the next start.
        if (removes_mark) (void)disk->remove(node_file::awaits_keys);
        return disk->is_in_place();
      };
      run_on_lane(lane::bulk, check, [this](bool in_place) { on_checked(in_place); });
    });
  }

  void check_last_copies() {
    std::vector<std::string> directories;
    for (const auto& each : last_copies_) directories.push_back(each.first);
    if (directories.empty()) return;
    run_on_lane(
        lane::bulk,
        [disk = node().ports.disk, directories] { return find_last_copies(*disk, directories); },
        [this](const last_copies& found) { report(found); });
  }

  /// Updates `last_copies_` for the directories in `found`, and publishes a notice for each copy.
  void report(const last_copies& found) {
    // A directory that could not be read is not in `found`, and keeps its notices.
    for (const auto& [directory, patterns] : found)
      if (patterns.empty())
        last_copies_.erase(directory);
      else
        last_copies_[directory] = patterns;
    std::vector<finding> notices;
    for (const auto& each : last_copies_)
      for (const auto& pattern : each.second)
        notices.push_back(findings::last_copy({node().name}, pattern));
    node().notices->replace("last copies", std::move(notices));
  }

  void on_checked(bool in_place) {
    check_last_copies();
    if (!in_place) {
      quit(permanent_failure("the data directory of " + node().name +
                             " was deleted or replaced while the node was running; start the node "
                             "again, which then uses the present directory"));
      return;
    }
    catch_up_id();
    announce_id();
    schedule_check();
  }

  /// Returns the paths in the data directory that may be the directory of a Raft replica.
  static std::vector<std::string> list_possible_replicas(disk& storage) {
    std::vector<std::string> found;
    auto services = storage.list("");
    if (!services) return found;
    for (const auto& service : *services) {
      found.push_back(service);
      if (auto partitions = storage.list(service + "/partitions"))
        for (const auto& each : *partitions) found.push_back(service + "/partitions/" + each);
    }
    return found;
  }

  /// Returns the last copies in those of the `directories` that are readable.
  static last_copies find_last_copies(disk& storage, const std::vector<std::string>& directories) {
    last_copies found;
    for (const auto& directory : directories)
      if (const auto all = list_quarantines(storage, directory)) {
        auto& patterns = found[directory];
        for (const auto& each : *all)
          if (each.state == quarantine_state::last_copy) patterns.push_back(each.pattern());
      }
    return found;
  }

  /// Returns true if no replica in `status` still waits for the data of its group.
  ///
  /// Suppose that nodes a and b boot without their volumes, while node c leads the metadata group.
  /// If node a announced its empty directory at once, node c would commit that entry as soon as the
  /// volumes return, and the cluster would refuse the only directories that form a majority.
  static bool has_replaced_old_directory(const node_snapshot& status) {
    const auto is_waiting = [](const frame& replica) {
      opened_frame opened{replica};
      const auto vote = read_condition(opened.body<message::ServiceStatus>()).vote;
      return vote != vote_state::CURRENT && vote != vote_state::BEHIND;
    };
    const auto* own = status.cluster->find(status.node);
    if (own == nullptr) return false;
    auto replicas = status.services;
    if (status.metadata) replicas[std::string{metadata_group_name}].emplace(0, *status.metadata);
    for (const auto& [name, group] : status.cluster->placements) {
      if (group.is_lease() || std::ranges::count(own->missing_groups, name) > 0) continue;
      for (std::uint32_t i = 0; i < group.partitions.size(); ++i) {
        if (!is_settled_replica(group.partitions[i], status.node)) continue;
        // A replica that has not reported yet counts as waiting.
        if (!replicas[name].contains(i) || is_waiting(replicas[name].at(i))) return false;
      }
    }
    return true;
  }

  std::uint64_t id_ = node().identity->directory_id();  ///< The id on the disk, or 0.
  time_point next_announcement_at_{};
  last_copies last_copies_;  ///< Only the directories that have had a last copy at the last check.
};

/// Advances the generation of the directory `id` if the view names it, and returns the new id.
///
/// Suppose that the node has meanwhile run on an *interim* directory, because its volume was not
/// mounted. That directory is one generation ahead, and would replace this one at the next failed
/// mount (former_member_mark.hpp). Once a view names the new id, the cluster refuses the interim
/// directory. Until then, the multi-writer replicas compact no counter.
std::uint64_t outdate_interim_directory(const node_context& node, std::uint64_t id) {
  const auto view = node.view();
  const auto* own = view->find(node.id);
  // A Raft replica on an interim directory only lacks entries, which costs no value.
  const bool has_several_writers = std::ranges::any_of(
      view->placements, [](const auto& each) { return each.second.has_several_writers(); });
  const bool is_named = id != 0 && own != nullptr && own->directory_id == id;
  if (!has_several_writers || !is_named) return id;
  // A node with a full disk must still start.
  const auto advanced = renew_directory_id(*node.ports.disk, id, id);
  return advanced ? *advanced : id;
}

}  // namespace

caf::actor spawn_data_directory_monitor(caf::actor_system& system, const node_ptr& node) {
  auto& disk = *node->ports.disk;
  node->identity->set_origin(load_origin(disk));
  const auto id = open_directory_id(disk, *node->ports.random);
  node->identity->set_directory_id(id);

  // Refuse a directory that another has replaced, and mark it so that it stays refused.
  if (names_newer_directory(*node->view(), node->id, id)) {
    const auto text = former_member_text(node->name, exclusion::directory);
    (void)mark_former_member(disk, text);
    throw std::runtime_error{text};
  }
  if (auto usable = check_membership(disk); !usable) throw std::runtime_error{usable.error().text};
  node->identity->set_directory_id(outdate_interim_directory(*node, id));
  return system.spawn<data_directory_monitor>(node);
}

}  // namespace understudy
