#pragma once
/// The way by which requests reach a plain actor, and by which the outcomes of calls and the news
/// of monitors reach their caller. Only for the event loop.
///
/// A message through a CAF mailbox costs more than a small handler. Each actor therefore has an
/// *inbox* beside its mailbox, and the actor proxy gives the inboxes *turns*. An inbox keeps the
/// order of its entries. It has no order with the mailbox, so everything that must stay in order
/// with the calls to plain actors goes through the inbox.

#include "runtime/node/node_actor.hpp"

#include <kj/list.h>

#include <functional>
#include <memory>

namespace understudy {

class actor_request;
class turn_queue;

/// The link of an actor_request or an inbox_task, which can wait in one inbox at a time.
class inbox_entry {
 protected:
  ~inbox_entry() = default;

 private:
  friend class actor_inbox;
  friend class turn_queue;

  std::shared_ptr<inbox_entry> next_;
  bool is_request_ = false;
};

class inbox_task : public inbox_entry {
 public:
  static std::shared_ptr<inbox_task> of(task step);

  virtual ~inbox_task() = default;
  /// Runs outside any handler_scope, and so must open one for the application's code.
  virtual void operator()() = 0;
};

class actor_inbox {
 public:
  /// Also receives the current time.
  using request_handler = std::function<void(std::shared_ptr<actor_request>&&, time_point)>;

  /// `owner` runs the entries like its messages, and must call close() before it is destroyed.
  /// `on_request` may be empty if nobody can call `owner`.
  explicit actor_inbox(node_actor& owner, request_handler on_request = {})
      : owner_(&owner), on_request_(std::move(on_request)) {}

  /// Makes each entry a message of its own for the owner, which must act between any two.
  void separate_entries() { are_entries_separate_ = true; }
  /// Runs `next` after the entries that wait now, or at once if there are none. Call in `owner`.
  void run_after_entries(task next);
  /// Drops the entries, oldest first, and all later ones.
  void close();

 private:
  friend class turn_queue;

  void append(std::shared_ptr<inbox_entry>&& added);
  std::shared_ptr<inbox_entry> take_first();
  [[gnu::always_inline]] inline void run(std::shared_ptr<inbox_entry>& next, time_point now) const;

  node_actor* owner_;  ///< Null once the inbox is closed.
  request_handler on_request_;
  std::shared_ptr<inbox_entry> first_;
  inbox_entry* last_ = nullptr;  ///< Valid while there is a first entry.
  bool are_entries_separate_ = false;
  turn_queue* queue_ = nullptr;  ///< Set while the inbox waits there for a turn.
  kj::ListLink<actor_inbox> link_;
};

/// Gives turns to the inboxes that have entries, round-robin, in tasks of one actor. A task ends
/// with its slice of time, or as soon as another actor waits, so that an endless exchange of calls
/// delays nothing else. In a simulation, each task thus runs one entry.
///
/// Until then, a turn lasts while its inbox has entries, so that the actor's code stays in the
/// processor's caches.
class turn_queue {
 public:
  /// `runner` must own this object. `on_entry_end` gets the time after each entry, and `on_pause`
  /// runs at the end of each task.
  turn_queue(node_actor& runner, std::function<void(time_point)> on_entry_end,
             std::function<void()> on_pause)
      : runner_(runner), on_entry_end_(std::move(on_entry_end)), on_pause_(std::move(on_pause)) {}

  /// Adds `added` to `to`, unless that is closed.
  void push(actor_inbox& to, std::shared_ptr<actor_request>&& added);
  void push(actor_inbox& to, std::shared_ptr<inbox_task>&& added) { add(to, std::move(added)); }
  /// Returns true during a turn, after which both functions are certain to run.
  bool is_running() const { return phase_ == phase::running; }
  /// Returns the current time. Between two tasks of one inbox, this reading takes the place of the
  /// queue's own, because the clock costs as much as a small callback.
  time_point read_clock() {
    now_ = runner_.now();
    has_read_clock_ = true;
    return now_;
  }
  /// Passes the waiting entries to the mailboxes of their actors. Call when the runner ends.
  void hand_over();

 private:
  enum class phase { idle, scheduled, running };

  void add(actor_inbox& to, std::shared_ptr<inbox_entry>&& added);
  void enlist(actor_inbox& inbox);
  void delist(actor_inbox& inbox);
  void schedule();
  void run_turns();
  void run_turn(actor_inbox& inbox);
  [[gnu::always_inline]] inline bool goes_on(const actor_inbox& inbox);
  void end_entry();
  bool has_time_left() const { return now_ < slice_end_ && loop_actor::has_slice_to_itself(); }

  friend class actor_inbox;

  node_actor& runner_;
  std::function<void(time_point)> on_entry_end_;
  std::function<void()> on_pause_;
  time_point now_;               ///< The latest reading of the clock.
  bool has_read_clock_ = false;  ///< True if the running entry has called read_clock().
  time_point slice_end_;
  kj::List<actor_inbox, &actor_inbox::link_> waiting_;
  phase phase_ = phase::idle;
};

}  // namespace understudy
