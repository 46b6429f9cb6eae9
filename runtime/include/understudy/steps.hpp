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

namespace understudy {

/// How the steps of an entity have ended.
struct ending {
  /// The name of the step that has failed, or an empty string.
  std::string step;
  /// The argument of steps::fail(), or the error of the answer that has failed the step.
  std::string reason;

  /// Returns true if all steps have succeeded. Otherwise all started steps have been undone.
  bool done() const { return step.empty(); }
};

/// The base class of an entity `Derived` that runs the steps of `Derived::plan()` one after
/// another.
///
/// A step's function runs once, at the end of an ordinary handler. The messages and timers that the
/// function starts belong to the step, as do those that their handlers start. The step succeeds
/// once all its messages are done and all its timers have fired, and fails if a message is not
/// done. The entity needs an `answer<M>` handler only to read a reply, or to prevent that failure
/// by next(), wait(), a timer or another send. Leaving a step cancels its timers and effects.
///
/// After a failure, the started steps are undone in reverse order. Each undo first waits for the
/// answers of its step, and ends when its own messages are done. The failed step is undone too,
/// unless all its messages were rejected. A message of an undo that is not done becomes a dead
/// letter, and the flow waits for an operator.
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

    /// Marks a step that cannot be taken back, such as shipping. Once it has started, the flow
    /// refuses cancellations, and if it may have acted, no earlier step is undone.
    constexpr step as_final() const { return {name, run, undo, true, stored_name}; }
    /// Declares the first name of a renamed step. Flows keep storing that name, so that earlier
    /// versions of the program can continue them after a rollback.
    constexpr step formerly(const char* first_name) const {
      return {name, run, undo, is_final, first_name};
    }
  };

  /// Runs once after the last step or the last undo. Redeclare it as a public member function.
  void finished(const ending&) {}

  /// @internal Adds the plan to `info`.
  static void describe_steps(detail::receiver_info& info) {
    const auto in_entity = [](auto function) {
      return [function](detail::invocation& run, const auto&... texts) {
        Derived receiver;
        detail::receiver_access::attach<entity<State>>(receiver, run);
        // clang checks both branches before it knows `texts`, so the type of `function` decides.
        if constexpr (std::is_invocable_v<decltype(function), Derived&>)
          (receiver.*function)(texts...);
        else
          (receiver.*function)(ending{texts...});
      };
    };
    for (const step& each : Derived::plan()) {
      info.steps.push_back(
          {each.name, each.stored_name, in_entity(each.run), nullptr, each.is_final});
      if (each.undo != nullptr) info.steps.back().undo = in_entity(each.undo);
    }
    info.finish_steps = in_entity(&Derived::finished);
  }

 protected:
  /// Starts the first step when the handler returns.
  /// @throws rejected if earlier steps of this entity have not finished.
  void start_steps() { control().start(); }
  /// Ends the running step with success when the handler returns. Does nothing in the handler of a
  /// late answer, whose step has ended.
  /// @throws rejected if no step is running.
  void next() { control().next(); }
  /// Ends the running step with a failure when the handler returns. Otherwise like next().
  void fail(std::string reason) { control().fail(std::move(reason)); }
  /// Keeps the running step from succeeding by itself, so that it waits for next() or fail().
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
