#pragma once
/// Sagas as named steps with compensation (Garcia-Molina and Salem, 1987). The entity stores the
/// names of the steps that have started, and no code is replayed. A new version of the program can
/// therefore insert steps while flows are waiting.
///
/// @code
///   struct trip : understudy::steps<trip, Trip> {
///     using requests = understudy::list<Book>;
///     static auto plan() {
///       return std::array{step{"flight", &trip::book_flight, &trip::cancel_flight},
///                         step{"hotel", &trip::book_hotel}};
///     }
///     void on(Book::Reader) { start_steps(); }
///     void book_flight() { send<Hold>(understudy::ref<airline>{}); }
///     void cancel_flight() { send<Release>(understudy::ref<airline>{}); }
///     void book_hotel() { send<Hold>(understudy::ref<hotel>{}); }
///     void finished(const understudy::ending& end) { edit().setIsBooked(end.done()); }
///   };
/// @endcode

#include <understudy/entity.hpp>  // IWYU pragma: export

#include <array>
#include <string>
#include <vector>

namespace understudy {

/// How the steps of an entity have ended.
struct ending {
  /// The name of the step that has failed, or an empty string.
  std::string step;
  /// The argument of steps::fail(), or the error of the answer that has failed the step.
  std::string reason;
  /// True if the failure came from outside the step: from the caller, an operator, or fail() in a
  /// handler that is no part of the step.
  bool is_cancelled = false;
  /// The steps that may have acted and were not undone, in the order in which they ran.
  std::vector<std::string> not_undone = {};
  /// The code that belongs to `reason`, or an empty string. See rejected::code().
  std::string code = {};

  /// Returns true if all steps have succeeded.
  bool done() const { return step.empty(); }
  /// Returns true if the flow has failed without undoing everything, because a final step may have
  /// acted or an operator has given up an undo. A person must then look at `not_undone`.
  bool abandoned() const { return !not_undone.empty(); }
};

/// The base class of an entity `Derived` that runs the steps of `Derived::plan()` one after
/// another. docs/write/flows.md explains the rules:
///
/// 1. A step owns the messages, fan-outs and timers that its function starts, and those that their
///    handlers start. It succeeds once all its messages are done and all its timers have fired.
/// 2. A step fails if its code calls fail() or throws `rejected`, or if a message is not done and
///    the answer's handler calls none of next(), retry() and wait().
/// 3. Leaving a step cancels its timers, effects and open requests.
/// 4. After a failure, each step that may have acted is undone, in reverse order. An undo works
///    like a step, but its failure is a dead letter, for which the flow waits.
template <class Derived, class State>
class steps : public entity<State> {
 public:
  /// One element of `plan()`.
  struct step {
    /// The name by which the program and operators refer to the step.
    const char* name;
    /// Starts the work of the step.
    void (Derived::*run)();
    /// Starts the compensation, or is null.
    void (Derived::*undo)() = nullptr;
    /// See as_final().
    bool is_final = false;
    /// See formerly().
    const char* stored_name = name;
    /// See within().
    std::chrono::duration<double, std::milli> time_limit = {};

    /// Marks a step that cannot be taken back, such as shipping. Once it has started, the flow
    /// refuses cancellations, and if it may have acted, no earlier step is undone.
    constexpr step as_final() const { return {name, run, undo, true, stored_name, time_limit}; }
    /// Declares the first name of a renamed step. Flows keep storing that name, so that earlier
    /// versions of the program can continue them after a rollback.
    constexpr step formerly(const char* first_name) const {
      return {name, run, undo, is_final, first_name, time_limit};
    }
    /// Fails the step with the code "time_limit" if it has not ended `limit` after its start.
    /// Unlike a timer, the limit does not keep the step from succeeding earlier. The undo has no
    /// limit.
    constexpr step within(std::chrono::duration<double, std::milli> limit) const {
      return {name, run, undo, is_final, stored_name, limit};
    }
  };

  /// Runs once after the last step or the last undo. Redeclare it as a public member function.
  void finished(const ending&) {}

  /// @internal Adds the plan of the entity class `T` to `info`.
  template <class T>
  static void describe_steps(detail::receiver_info& info) {
    static_assert(std::is_same_v<T, Derived>,
                  "this flow would run the plan of another class: derive it directly from "
                  "steps<ItsOwnClass, State>");
    const auto in_entity = [](auto function) {
      return [function](detail::invocation& run, const auto&... end) {
        Derived receiver;
        detail::receiver_access::attach<entity<State>>(receiver, run);
        (receiver.*function)(end...);
      };
    };
    for (const step& each : Derived::plan()) {
      info.steps.push_back({each.name, each.stored_name, in_entity(each.run), nullptr,
                            each.is_final, detail::time_after(0, each.time_limit)});
      if (each.undo != nullptr) info.steps.back().undo = in_entity(each.undo);
    }
    info.finish_steps = in_entity(&Derived::finished);
  }

 protected:
  /// Starts the first step when the handler returns.
  /// @throws rejected if earlier steps of this entity have not finished.
  void start_steps() { control().start(); }
  /// Leaves the running step, and cancels its timers and its earlier work. The step succeeds once
  /// the messages of this handler are done. Does nothing in a late handler, whose step has ended.
  /// In an undo, only accepts the current answer, and cancels nothing.
  /// @throws rejected in the handler of a request or a message that has not called require_step(),
  ///   unless a step waits for a request, and this type of request has ended no step of the flow.
  void next() { control().next(); }
  /// Withdraws the failure of an answer. The handler must send again or set a timer, and the step
  /// continues with that work. If the step has already ended, the work is dropped.
  void retry() { control().retry(); }
  /// Fails the running step when the handler returns. In a handler that is no part of the step, the
  /// call is a cancellation, which a final step refuses. `reason` and `code` reach finished(), and
  /// the answer of the entity that awaits this flow. See rejected::code().
  /// @throws rejected in the handler of a request or a message, if no step is running or the
  /// cancellation is refused.
  void fail(std::string reason, std::string code = {}) {
    control().fail(std::move(reason), detail::checked_error_code(std::move(code)));
  }
  /// Keeps the running step from ending by itself, so that it waits for next() or fail().
  void wait() { control().wait(); }
  /// Makes the running handler a part of the step `name`.
  /// @throws rejected unless that step is running.
  void require_step(std::string_view name) { control().require(name); }
  /// Returns the name of the running step, or an empty string if no step is running.
  std::string current_step() const { return control().current(); }

 private:
  detail::step_control& control() const {
    return detail::receiver_access::run_of<entity<State>>(*this).actions->steps();
  }
};

}  // namespace understudy
