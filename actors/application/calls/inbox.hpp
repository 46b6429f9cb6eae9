#pragma once
/// The way by which requests reach a plain actor, and by which the outcomes of calls and the news
/// of monitors reach their caller. Only for the event loop.
///
/// A message through a CAF mailbox costs more than a small handler. Each actor therefore has an
/// *inbox* beside its mailbox, and the actor proxy gives the inboxes *turns* of one entry each. An
/// inbox keeps the order of its entries. It has no order with the mailbox, so everything that must
/// stay in order with the calls to plain actors goes through the inbox.

#include "runtime/node/node_actor.hpp"

#include <kj/list.h>

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <variant>

namespace understudy {

class actor_request;
class turn_queue;

class actor_inbox {
 public:
  using request_handler = std::function<void(const std::shared_ptr<actor_request>&)>;
  using entry = std::variant<std::shared_ptr<actor_request>, task>;

  /// `owner` runs the entries like its messages, and must call close() before it is destroyed.
  /// `on_request` may be empty if nobody can call `owner`.
  explicit actor_inbox(node_actor& owner, request_handler on_request = {})
      : owner_(&owner), on_request_(std::move(on_request)) {}

  /// Runs `next` after the entries that wait now, or at once if there are none. Call in `owner`.
  void run_after_entries(task next);
  /// Drops the entries, oldest first, and all later ones.
  void close();

 private:
  friend class turn_queue;

  void run(const entry& next) const;

  node_actor* owner_;  ///< Null once the inbox is closed.
  request_handler on_request_;
  /// Even an empty deque takes memory, and most actors of connections never get an entry.
  std::optional<std::deque<entry>> entries_;
  turn_queue* queue_ = nullptr;  ///< Set while the inbox waits there for a turn.
  kj::ListLink<actor_inbox> link_;
};

/// Gives turns to the inboxes that have entries, round-robin, in tasks of one actor. A task ends
/// with its slice of time, or as soon as another actor waits, so that an endless exchange of calls
/// delays nothing else. In a simulation, each turn is a task.
class turn_queue {
 public:
  /// `runner` must own this object. `on_pause` runs at the end of each task.
  turn_queue(node_actor& runner, std::function<void()> on_pause)
      : runner_(runner), on_pause_(std::move(on_pause)) {}

  /// Adds `added` to `to`, unless that is closed.
  void push(actor_inbox& to, actor_inbox::entry&& added);
  /// Returns true during a turn, after which `on_pause` is certain to run.
  bool is_running() const { return phase_ == phase::running; }
  /// Passes the waiting entries to the mailboxes of their actors. Call when the runner ends.
  void hand_over();

 private:
  enum class phase { idle, scheduled, running };

  void enlist(actor_inbox& inbox);
  void delist(actor_inbox& inbox);
  void schedule();
  void run_turns();
  void run_turn(actor_inbox& inbox);

  friend class actor_inbox;

  node_actor& runner_;
  std::function<void()> on_pause_;
  kj::List<actor_inbox, &actor_inbox::link_> waiting_;
  phase phase_ = phase::idle;
};

}  // namespace understudy
