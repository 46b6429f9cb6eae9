#pragma once
/// Maps the names of one supervisor's children to the running actors. The supervisor updates the
/// registry, and any thread may read the registry. A returned handle may refer to an actor that has
/// just terminated.

#include "runtime/caf/post.hpp"

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

namespace understudy {

class child_registry {
 public:
  /// The state of one child, for the dashboard.
  struct child_summary {
    std::string name;
    bool is_running = false;
    std::uint64_t restarts = 0;
    std::string last_failure = {};  ///< Empty if the child has never failed.
    /// The child's own children. Null unless the child is a running parent_actor.
    std::shared_ptr<const child_registry> children = {};
  };

  /// Returns the child's current actor, or null if the child is not running or does not exist.
  caf::actor find(std::string_view name) const;
  /// Returns how often the child has been started, including the first start.
  std::uint64_t start_count(std::string_view name) const;
  /// Returns the children that have started or failed, in the order of their first attempt.
  std::vector<child_summary> summarize() const;

  /// Records a start. `children` is the child's own registry if the child is a parent_actor. `kind`
  /// is set if different actors can fill this place. A change of the kind is no restart.
  void set(std::string_view name, caf::actor actor,
           std::shared_ptr<const child_registry> children = {}, std::string_view kind = {});
  /// Replaces all children by the running child `name`, or by none if `name` is empty. The child
  /// appears only in summarize(), so the registry does not keep its actor alive.
  void show_only(std::string_view name);
  void record_failure(std::string_view name, std::string reason);
  void clear(std::string_view name);
  /// Kills all running children immediately.
  void kill_all();

 private:
  struct entry {
    std::size_t position = 0;
    caf::actor actor = {};
    std::string kind = {};
    std::uint64_t start_count = 0;
    std::uint64_t restarts = 0;
    std::string last_failure = {};
    std::shared_ptr<const child_registry> children = {};
  };
  entry& find_or_add(std::string_view name);

  mutable std::mutex mutex_;
  std::map<std::string, entry, std::less<>> children_;
  std::string only_child_;  ///< See show_only().
};

/// A base class of the supervised actors that answer requests. See failure_streak::reset_backoff().
struct answering_actor {
  /// Returns true if `child` is such an actor, and has answered a request.
  static bool has_served(const caf::actor& child) {
    const auto* self = dynamic_cast<answering_actor*>(caf::actor_cast<caf::abstract_actor*>(child));
    return self != nullptr && self->has_answered;
  }

  bool has_answered = false;
};

/// A base class of the actors that run other actors, which then appear in the supervision tree.
class parent_actor {
 public:
  explicit parent_actor(
      std::shared_ptr<child_registry> children = std::make_shared<child_registry>())
      : registry_(std::move(children)) {}

  std::shared_ptr<const child_registry> registry_of_children() const { return registry_; }

 protected:
  const std::shared_ptr<child_registry> registry_;
};

}  // namespace understudy
