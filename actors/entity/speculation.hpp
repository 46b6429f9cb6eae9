#pragma once
/// Runs the slow handlers of parallel entities on several threads, by speculative execution with
/// optimistic concurrency control.
///
/// The event loop still executes requests and messages one by one. At a slow handler, it also takes
/// the next handlers in line, up to the first that is cheap, is not parallel, or repeats an entity.
/// This *wave* runs against the unchanging records, and each handler stages its changes as usual.
/// At a handler's turn, the loop repeats the handler's reads. If they give the same results, it
/// commits the staged changes, and otherwise it runs the handler again. A wrong guess thus only
/// costs time, and what entities share, such as channels and logs, changes only on the loop.
///
/// An object lives on the stack of the code that knows what is next in line: the request scheduler
/// for calls, and the outbox request for messages and timers. The innermost object is in effect.

#include "actors/entity/handler_runner.hpp"
#include "actors/entity/node_environment.hpp"

#include <mutex>

namespace understudy::entities {

class speculation {
 public:
  /// `look_ahead` passes the work after the running handler to add(), until that returns false.
  speculation(const entity_host& host, time_point slice_end, std::function<void()> look_ahead);
  ~speculation();

  /// Adds a handler to the wave. Returns false if the wave must end before that handler. A crash of
  /// the handler counts against `work`.
  bool add(const entity_run& entity, const handler_input& input, const running_work& work);
  bool add(message::Request::Reader request);

  /// Commits the staged changes of the handler whose turn has come, and sets `reply`, or throws the
  /// handler's rejection. Runs a wave first if that is worthwhile.
  /// @returns nullopt if the caller must run the handler.
  std::optional<transaction_result> commit(const entity_run& entity, const handler_input& input,
                                           outbox& records, capnp::MessageBuilder& reply);
  /// Returns true if handlers have run in a wave, and still wait for their turns.
  bool has_results() const { return !wave_.empty(); }
  /// Returns true if the slice must end. The results of a wave prolong it by at most a slice.
  bool is_slice_over(time_point now) const {
    return now >= slice_end_ && (!has_results() || now >= wave_ended_at_ + slice_time);
  }
  /// Returns a serial number above `last` and above all earlier results. Thread-safe.
  std::uint64_t draw_serial(std::uint64_t last);

 private:
  class early_run;
  using run_list = std::vector<std::unique_ptr<early_run>>;

  run_list::iterator find(const entity_run& entity);
  bool is_worth_a_thread(const entity_run& entity, const handler_input& input) const;
  void start_wave(const entity_run& first, const handler_input& input, outbox& records);
  void run_wave();

  const entity_host& host_;
  speculation* const outer_;
  const time_point slice_end_;
  const std::function<void()> look_ahead_;
  std::optional<node_environment> environment_;  ///< Of the wave's partition.
  record_view* base_ = nullptr;                  ///< The view of the request that runs the wave.
  std::mutex mutex_;                             ///< Guards `base_` and `last_serial_`.
  std::uint64_t last_serial_ = 0;
  run_list wave_;  ///< In the expected order of their turns.
  time_point wave_ended_at_;
};

}  // namespace understudy::entities
