// The order of events, starting on the event loop:
//
// 1. commit() is called at a handler's turn. If that handler has not run yet, start_wave() collects
//    it and its successors, as one early_run each.
// 2. run_wave() runs them on several threads, while the loop waits. Each reads the records through
//    a recording_view, which remembers the results.
// 3. Back on the loop, each later commit() validates one early_run, and writes its changes.
#include "actors/entity/speculation.hpp"

#include "actors/entity/dispatcher.hpp"
#include "actors/entity/flows/awaited_sends.hpp"
#include "actors/entity/work/stored_work.hpp"
#include "runtime/core/coverage.hpp"
#include "runtime/node/context.hpp"
#include "runtime/node/crashes/parking.hpp"
#include "runtime/ports/disk_wait.hpp"

#include <pthread.h>

#include <algorithm>

namespace understudy::entities {

namespace {

/// Waking a thread takes about 30 us, and so does waking the event loop afterwards.
constexpr duration slow_handler_time = std::chrono::microseconds{60};
/// At the end of a wave, the threads wait for the slowest, on average for half a handler. With this
/// many handlers for each thread, that loss is small.
constexpr std::size_t wave_handlers_per_thread = 8;
/// A wave's handlers share the memory budget of a single handler. This is the smallest useful
/// share, and so limits the size of a wave.
constexpr std::size_t budget_share_bytes_min = 128u << 10;

/// Returns the call or the stored message that causes a handler to run.
capnp::AnyStruct::Reader content_of(const handler_input& input) {
  return input.call ? capnp::AnyStruct::Reader{*input.call} : input.pending;
}

/// Reads a view that several threads share, and keeps a copy of each result. After validate(),
/// passes all calls on to the view of the handler's own request.
class recording_view final : public request_view_base {
 public:
  recording_view(record_view& base, std::mutex& mutex)
      : request_view_base(base.now_ms(), base.partition()), base_(&base), mutex_(&mutex) {}

  /// Makes the timer `name` look erased, as it will be when its handler has its turn.
  void hide_timer(std::string_view name) {
    hidden_ = hidden_key{partition().index, section::timer, name}.stored();
    records_[hidden_] = std::nullopt;
  }

  /// Returns true if `current` gives the same results. The reads also tell `current` on which
  /// uncommitted writes its request depends. Serial numbers need not be consecutive.
  bool validate(record_view& current) {
    base_ = &current;
    mutex_ = nullptr;

    // The stored serial is exempt. Nearly every handler changes it, so most validations would fail.
    // draw_serial() keeps the numbers unique instead.
    const auto serial_key = hidden_key{partition().index, section::serial, ""}.stored();
    for (const auto& [key, value] : records_) {
      const auto stored = current.get(key);
      const bool has_changed = stored ? value != *stored : value.has_value();
      if (has_changed && key != serial_key) return false;
    }
    return std::ranges::all_of(ranges_, [&](const range_read& each) {
      // If the handler has seen the end of the range, no further key may have appeared.
      const auto count_max = each.keys.size() + (each.has_reached_end ? 1 : 0);
      return current.ordered_keys(each.range, count_max) == each.keys;
    });
  }

  record_bytes get(std::string_view key) override {
    if (mutex_ == nullptr) return base_->get(key);

    if (const auto copy = records_.find(key); copy != records_.end()) return bytes_of(copy->second);
    const auto lock = lock_base();
    return keep_copy(key, base_->get(key));
  }

  void read_range(const key_range& range, const range_visitor& visit) override {
    if (mutex_ == nullptr) return base_->read_range(range, visit);

    charge_.add(sizeof(range_read) + range.from.size() + range.to.size());
    auto& read = ranges_.emplace_back(range_read{range});
    bool wants_more = true;
    const auto lock = lock_base();
    base_->read_range(range, [&](std::string_view key, const value_loader& load_value) {
      if (key == hidden_) return true;
      charge_.add(sizeof(std::string) + key.size());
      read.keys.emplace_back(key);
      wants_more = visit(key, [&] { return keep_copy(key, load_value()); });
      return wants_more;
    });
    read.has_reached_end = wants_more;
  }

  // A transaction calls the following functions only when it commits, if at all.
  void put(std::string_view key, std::string value) override { base_->put(key, std::move(value)); }
  void erase(std::string_view key) override { base_->erase(key); }
  void clear() override { base_->clear(); }
  std::uint64_t size() override { return base_->size(); }
  std::uint32_t scan(std::uint32_t from, scan_budget& budget, const record_callback& f) override {
    return base_->scan(from, budget, f);
  }

 private:
  struct range_read {
    key_range range;
    std::vector<std::string> keys = {};
    bool has_reached_end = false;
  };

  static record_bytes bytes_of(const std::optional<std::string>& copy) {
    return copy ? record_bytes{*copy} : std::nullopt;
  }
  /// Returns a copy of `stored`, the value of `key`. The copy serves for validate(), and stays
  /// valid while other threads use the shared view.
  record_bytes keep_copy(std::string_view key, const record_bytes& stored) {
    const auto [copy, is_new] = records_.try_emplace(std::string{key});
    if (is_new) {
      charge_.add(sizeof *copy + key.size() + stored->size());
      if (stored) copy->second = *stored;
    }
    return bytes_of(copy->second);
  }

  std::unique_lock<std::mutex> lock_base() {
    const disk_wait_scope waiting;  // The owner of the lock may be reading from the disk.
    return std::unique_lock{*mutex_};
  }

  record_view* base_;
  std::mutex* mutex_;   ///< Null after validate().
  std::string hidden_;  ///< The key of the timer that hide_timer() has hidden, or empty.
  /// The values that the handler has read.
  std::map<std::string, std::optional<std::string>, std::less<>> records_;
  std::vector<range_read> ranges_;  ///< The keys that read_range() has visited.
  memory_charge charge_;
};

}  // namespace

/// One handler of a wave, with a copy of its input.
class speculation::early_run {
 public:
  early_run(speculation& wave, const entity_run& of, const handler_input& input,
            const running_work& blamed)
      : key(of.key), entity{of.type, key}, work(blamed), wave_(wave), input_(input) {
    // The input may belong to a request that is gone by the time of this handler's turn.
    input_copy_.setRoot(content_of(input));
    if (input.call)
      input_.call = input_copy_.getRoot<message::Invoke>().asReader();
    else
      input_.pending = input_copy_.getRoot<message::StoredMessage>().asReader();

    // The dispatcher erases a timer before it runs the handler.
    if (const auto timer = input.pending; !input.call && kind_of(timer) == work_kind::timer)
      view_.hide_timer(
          timer_name(owner_at(timer.getReceiver()), timer.getType(), timer.getName().cStr()));
  }

  const char* label() const { return input_.handler->label; }

  /// Runs the handler, on any thread. A rejection is kept for the handler's turn. After any other
  /// exception, the handler runs again at its turn, for two reasons. It may have hit a limit only
  /// because its share `bytes_max` is small. And a kj::Exception must be destroyed by the thread
  /// that has thrown it.
  void execute(std::size_t bytes_max) try {
    has_started = true;
    const work_scope scope{*wave_.host_.node().ports.crash_recorder, work};
    const request_budget budget{{.bytes_max = bytes_max, .free_buffer_bytes = 0}, &reply_};
    if (input_.call) {
      run_.body = input_.call->getBody();
    } else {
      body_.emplace(input_.pending.getBody());
      run_.body = **body_;
    }
    transaction_.emplace(*wave_.environment_, records_, entity.type, input_, run_);
    transaction_->run([this] { run_handler_if_allowed(input_, run_); });
  } catch (const limit_error&) {
    transaction_.reset();
  } catch (const rejected&) {
    rejection_ = std::current_exception();
  } catch (...) {
    transaction_.reset();
  }

  /// See speculation::commit(). `input` is the real input of the handler whose turn has come.
  std::optional<transaction_result> commit(const handler_input& input, outbox& records,
                                           capnp::MessageBuilder& reply) {
    if (!transaction_) return std::nullopt;

    // The early run counts only if it has had the same input, and has read the same records.
    const bool has_same_input =
        input.handler == input_.handler && input.needs_access == input_.needs_access &&
        content_of(input).equals(content_of(input_)) == capnp::Equality::EQUAL;
    if (!has_same_input || !view_.validate(records.records())) return std::nullopt;

    if (rejection_) std::rethrow_exception(rejection_);
    coverage_mark(coverage_point::speculation_committed);
    reply.getRoot<capnp::AnyPointer>().set(reply_.getRoot<capnp::AnyPointer>().asReader());
    transaction_result result;
    records.write_through(records_, [&] { result = transaction_->commit(input.trace); });
    return result;
  }

  const std::string key;
  const entity_run entity;
  const running_work work;
  bool has_started = false;

 private:
  speculation& wave_;
  capnp::MallocMessageBuilder input_copy_{128};
  handler_input input_;
  recording_view view_{*wave_.base_, wave_.mutex_};
  outbox records_{*wave_.environment_, view_};
  std::optional<stored_record<capnp::AnyPointer>> body_;
  small_message_builder reply_;
  detail::invocation run_{key, view_.now_ms(), {}, reply_};
  std::optional<entity_transaction> transaction_;  ///< Empty if the handler must run again.
  std::exception_ptr rejection_;
};

speculation::speculation(const entity_host& host, time_point slice_end,
                         std::function<void()> look_ahead)
    : host_(host),
      outer_(std::exchange(host.current_speculation(), this)),
      slice_end_(slice_end),
      look_ahead_(std::move(look_ahead)) {
  // This object knows nothing of the serials that the outer wave has drawn, and might draw the same
  // ones. The outer wave's results are therefore discarded.
  if (outer_ != nullptr) outer_->wave_.clear();
}

speculation::~speculation() {
  host_.current_speculation() = outer_;
}

std::uint64_t speculation::draw_serial(std::uint64_t last) {
  const std::lock_guard lock{mutex_};
  last_serial_ = std::max(last_serial_, last) + 1;
  return last_serial_;
}

speculation::run_list::iterator speculation::find(const entity_run& entity) {
  return std::ranges::find_if(wave_, [&](const auto& each) {
    return &each->entity.type == &entity.type && each->key == entity.key;
  });
}

bool speculation::is_worth_a_thread(const entity_run& entity, const handler_input& input) const {
  if (!entity.type.is_parallel || input.handler == nullptr) return false;
  if (host_.handler_time(input.handler->label) < slow_handler_time) return false;

  // Work that has crashed a node runs alone. Suppose that it hangs while it holds a lock of the
  // program. Another handler of the wave would wait for that lock, be blamed for the stall too, and
  // be parked the second time.
  if (has_key_crashed(host_.node(), input.handler->label, entity.key)) return false;

  // An early_run passes only a body to its handler, which is not enough for an answer.
  const bool needs_only_body = input.call || (input.pending.hasBody() && !is_answer(input.pending));
  if (!needs_only_body) return false;

  // The input is copied, and so must fit into the handler's share of the budget.
  return content_of(input).totalSize().wordCount * sizeof(capnp::word) <= budget_share_bytes_min;
}

bool speculation::add(const entity_run& entity, const handler_input& input,
                      const running_work& work) {
  const auto size_max = std::min(host_.node().ports.executor->threads() * wave_handlers_per_thread,
                                 host_.handler_bytes_max() / budget_share_bytes_min);
  if (wave_.size() >= size_max) return false;

  // A second handler of one entity would read the state from before the first.
  if (find(entity) != wave_.end() || !is_worth_a_thread(entity, input)) return false;
  detail::check_entity_key(entity.key);
  wave_.push_back(std::make_unique<early_run>(*this, entity, input, work));
  return true;
}

bool speculation::add(message::Request::Reader request) {
  if (request.getType() != capnp::typeId<message::Invoke>()) return false;
  const auto call = request.getBody().getAs<message::Invoke>();
  const auto* entity = environment_->find_entity(call.getEntity().cStr());
  if (entity == nullptr || call.hasResume() || call.getFindsFirstAttempt()) return false;
  const auto* handler = entity->find(call.getType());
  if (handler == nullptr) return false;

  // A parked request is rejected at its turn, so it must not run ahead of that turn either.
  const auto key = text_of(call.getKey());
  const auto work = running_work::of_request(handler->label, key, sender_id{request.getSender()});
  if (check_parked(host_.node(), work)) return false;

  // The retry of a call that has opened a request runs no handler, even after its key has expired.
  const auto input = input_of_call(call, *handler, request.getIsFromProgram());
  if (!input.request_id.empty()) {
    const outbox records{*environment_, *base_};
    const auto name = owner_name(entity->name, key) + input.request_id;
    if (records.get(section::request, name) || records.get(section::reply, name)) return true;
  }
  return add({*entity, key}, input, work);
}

std::optional<transaction_result> speculation::commit(const entity_run& entity,
                                                      const handler_input& input, outbox& records,
                                                      capnp::MessageBuilder& reply) {
  // The functions of a flow, which have no handler, run between the handlers of a wave.
  if (input.handler != nullptr && find(entity) == wave_.end()) start_wave(entity, input, records);
  const auto found = find(entity);
  if (found == wave_.end()) return std::nullopt;
  // Take the entity's run out of the wave, even if this transaction is not the expected one. The
  // run's time would be earlier than this transaction's, and time must not go back for an entity.
  // The runs ahead of it are dropped too: their turns have passed without a handler.
  const auto run = std::move(*found);
  wave_.erase(wave_.begin(), found + 1);
  return run->commit(input, records, reply);
}

void speculation::start_wave(const entity_run& first, const handler_input& input, outbox& records) {
  wave_.clear();
  try {
    if (!is_worth_a_thread(first, input) || host_.node().ports.clock->now() >= slice_end_) return;
    base_ = &records.records();
    environment_.emplace(host_, *host_.find_service(records.environment().service_name()),
                         base_->partition().index);
    if (add(first, input, current_work())) look_ahead_();
  } catch (...) {
    // The wave ends before a malformed request, which fails at its own turn.
  }

  // A single handler gains nothing from a thread.
  if (wave_.size() > 1)
    run_wave();
  else
    wave_.clear();
}

/// Adds a thread of the executor to the metrics, once, under the name that it has in the system.
static void measure_this_thread(thread_clocks& threads) {
  thread_local bool is_measured = false;
  if (std::exchange(is_measured, true)) return;

  char name[16];  // The limit of Linux.
  if (::pthread_getname_np(::pthread_self(), name, sizeof name) == 0) threads.add_this_thread(name);
}

/// Runs the wave's handlers in parallel, and waits for them. Once the slice is over, each thread
/// starts only its first handler, so that the event loop is not held up for long.
void speculation::run_wave() {
  const auto& ports = host_.node().ports;
  const auto run = [&, event_loop = ::pthread_self()](std::size_t item) {
    if (!::pthread_equal(::pthread_self(), event_loop)) measure_this_thread(*ports.threads);
    if (item < ports.executor->threads() || ports.clock->now() < slice_end_)
      wave_[item]->execute(host_.handler_bytes_max() / wave_.size());
  };
  const auto supervise = [&](std::size_t item, const std::function<void()>& block) {
    const handler_scope scope{ports, wave_[item]->work};
    block();
  };
  const auto lengths = ports.executor->run_parallel({wave_.size(), run, supervise});

  // The handlers that have not started run at their turn, or in a later wave.
  for (std::size_t item = 0; item < wave_.size(); ++item)
    if (wave_[item]->has_started) host_.record_handler_time(wave_[item]->label(), lengths[item]);
  std::erase_if(wave_, [](const auto& each) { return !each->has_started; });
  wave_ended_at_ = ports.clock->now();
}

}  // namespace understudy::entities
