#pragma once
/// Keeps a node from running code that has crashed a node. Every caller of the application's code
/// asks here first, and only decides what "not now" means for its kind of work:
///
/// | code | while it is parked |
/// |---|---|
/// | request, key function, merge of replies, authenticate | The request is rejected. |
/// | message, answer, step | It is set aside, or its channel waits. |
/// | timer, effect, periodic task | It waits. |
/// | merge function | The record cannot be read. |
/// | commit hook | It is skipped, and gets a reset afterwards. |
/// | span hook | It is skipped. |
/// | an actor's constructor, start(), callbacks and jobs | The actor fails. |
/// | an actor's stop() and destructor | They are skipped. |
///
/// tests/support/faulty_code.hpp lists these kinds for the tests. All functions are thread-safe.

#include "runtime/node/context.hpp"
#include "runtime/node/crashes/crash_ledger.hpp"
#include "runtime/node/crashes/work_scope.hpp"
#include "runtime/service/execute.hpp"

namespace understudy {

/// Why work must not run now.
struct parked_work {
  /// Returns the cause with the advice for a client.
  std::string text() const;

  /// PARKED after a crash. OVERLOADED if the node only suspects a crash, and will soon know.
  message::Reason reason;
  std::string cause;     ///< Stays the same during a pause.
  duration remaining{};  ///< The rest of the pause, or 0 for a suspicion.
};

/// Returns why `node` must not start `work`, or nullopt if it may.
std::optional<parked_work> check_parked(const node_context& node, const running_work& work,
                                        queue_position position = queue_position::waits_alone);
/// Like check_parked(), but ignores suspicions. For code that is under way, and cannot wait without
/// a loss, such as the callback of a running actor.
std::optional<parked_work> check_paused(const node_context& node, const running_work& work);

/// Returns the labels of the periodic tasks that are parked after a crash.
std::vector<std::string> parked_tasks(const node_context& node);

/// Returns true if `work` is an item that has crashed two nodes, and must become a dead letter.
bool has_crashed_twice(const node_context& node, const running_work& work);
/// Returns true if `node` remembers a crash of `handler` with `key`.
bool has_key_crashed(const node_context& node, const char* handler, std::string_view key);

/// Returns the place of `node` among the nodes that try again after a pause.
retry_turn retry_turn_of(const node_context& node);
/// Returns the time until the next pause ends or narrows on `node`, or nullopt if there is none.
std::optional<duration> time_until_next_retry(const node_context& node);

/// Is thrown in place of running parked code. Rejects the current request, if there is one.
struct parked_error : inner_rejection {
  parked_error(const parked_work& parked, const running_work& refused)
      : inner_rejection{{parked.reason, parked.text()}}, work(refused.with_key()) {}
  running_work work;
};

/// A handler_scope for code that may be parked. Only for the event loop.
class unparked_scope {
 public:
  /// Throws parked_error if check_parked() refuses `work`.
  unparked_scope(const node_context& node, const running_work& work)
      : work_(require_unparked(node, work)), scope_(node.ports, work_) {}

 private:
  static const running_work& require_unparked(const node_context& node, const running_work& work) {
    if (const auto parked = check_parked(node, work)) throw parked_error{*parked, work};
    return work;
  }

  const running_work work_;
  const handler_scope scope_;
};

/// An unparked_scope for the functions with which the application finds the keys of `request`. Does
/// nothing if `type` has none. The key is not known yet, so the request's content stands for it.
class key_function_scope {
 public:
  key_function_scope(const node_context& node, const service::request_type& type,
                     capnp::AnyPointer::Reader request, sender_id sender)
      : content_(request) {
    if (type.keys_label != nullptr && (type.keys_of || type.class_of))
      scope_.emplace(node, running_work::of_content(type.keys_label, sender, content_));
  }

 private:
  const request_content content_;
  std::optional<unparked_scope> scope_;
};

/// Runs `code()` on the event loop of `node` as a part of `work`, an earlier result of
/// current_work(). A crash thus counts against a request even after its handler has returned.
/// Throws parked_error if that work has been parked meanwhile.
template <class Code>
void continue_work(const node_context& node, const running_work& work, Code&& code) {
  if (work.handler == nullptr) return code();
  if (const auto parked = check_paused(node, work)) throw parked_error{*parked, work};
  const handler_scope scope{node.ports, work};
  code();
}

/// Returns a function that runs `callback` by continue_work(), as a part of the current work.
template <class Callback>
auto continue_current_work(const node_context& node, Callback callback) {
  return [&node, work = current_work(), callback = std::move(callback)](auto&&... results) mutable {
    continue_work(node, work, [&] { callback(std::forward<decltype(results)>(results)...); });
  };
}

/// Asks the crash reporter to send `watcher` an empty task after each change of the ledger.
struct watch_crashes {
  caf::actor_addr watcher;
};

}  // namespace understudy
