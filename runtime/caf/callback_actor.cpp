// Implements callback_actor.hpp and caf_message.hpp, the bridge to ordinary CAF actors.
//
// The project builds with both CAF 1.x and CAF 0.17, whose low-level interfaces differ.
// UNDERSTUDY_CAF_1 (version.hpp) is true for the former. The file has three parts:
// 1. What differs between the two versions, written once for each.
// 2. The actors that callback_actor.hpp creates, adapts or sends to.
// 3. The conversion between the outcome of a call and a caf::error, in both directions.
#include "runtime/caf/callback_actor.hpp"

#include "runtime/caf/call_on_loop.hpp"
#include "runtime/core/config/variables.hpp"

#include <caf/actor_clock.hpp>
#include <caf/actor_system.hpp>
#include <caf/mailbox_element.hpp>
#include <caf/make_actor.hpp>
#include <caf/scheduled_actor.hpp>

#include <atomic>
#include <memory>
#include <utility>

#if UNDERSTUDY_CAF_1
#include <caf/scheduler.hpp>
#else
#include <caf/execution_unit.hpp>
#include <caf/scheduler/abstract_coordinator.hpp>
#endif

namespace understudy {

#if UNDERSTUDY_CAF_1

// -- CAF 1.x

/// CAF delivers a message by calling enqueue(). This actor runs its callback there, instead of
/// queuing the message.
struct callback_actor final : caf::abstract_actor {
  callback_actor(caf::actor_config& config, std::function<void(caf_mail)> f)
      : abstract_actor(config), receive(std::move(f)) {}
  bool enqueue(caf::mailbox_element_ptr mail, actor_loop*) override {
    receive({std::move(mail->sender), mail->mid, std::move(mail->payload), ctrl()});
    return true;
  }
  const char* name() const override { return "understudy.handle"; }
  void force_close_mailbox() override {}
  void exit(caf::error reason) { cleanup(std::move(reason), nullptr); }
  void setup_metrics() {}  // caf::make_actor() calls this function.

  std::function<void(caf_mail)> receive;
};

caf::type_id_t detail::add_caf_type(const caf::detail::meta_object& type) {
  static caf::type_id_t next = caf::id_block::understudy::end;
  caf::detail::set_global_meta_objects(next, caf::make_span(&type, 1));
  return next++;
}

/// Returns the error `kind` with the payload `context`.
static caf::error with_context(call_error kind, caf::message context) {
  return {kind, std::move(context)};
}

/// A *unit* receives the actor that a message wakes.
struct mail_unit : actor_loop {
  explicit mail_unit(caf::actor_system&) {}
  virtual void wake(caf::resumable* job) = 0;
  void schedule(caf::resumable* job) final { wake(job); }
  void delay(caf::resumable* job) final { wake(job); }
  void start() final {}
  void stop() final {}
};

static void run_on_worker(caf::actor_system& system, caf::resumable* job) {
  system.scheduler().schedule(job);
}

static void enqueue_mail(caf::actor_control_block& to, caf_mail&& mail, actor_loop* unit) {
  to.enqueue(caf::make_mailbox_element(std::move(mail.sender), mail.id, std::move(mail.content)),
             unit);
}

caf::message make_ping() {
  return caf::make_message(caf::sys_atom_v, caf::get_atom_v, "info");
}

#else

// -- CAF 0.17

/// See the version for CAF 1.x.
struct callback_actor final : caf::monitorable_actor {
  callback_actor(caf::actor_config& config, std::function<void(caf_mail)> f)
      : monitorable_actor(config), receive(std::move(f)) {}
  void enqueue(caf::mailbox_element_ptr mail, actor_loop*) override {
    receive({std::move(mail->sender), mail->mid, mail->move_content_to_message(), ctrl()});
  }
  void exit(caf::error reason) { cleanup(std::move(reason), nullptr); }

  std::function<void(caf_mail)> receive;
};

/// In this version, an error is a number and an atom that names its category.
static caf::error with_context(call_error kind, caf::message context) {
  return {static_cast<std::uint8_t>(kind), caf::atom("understudy"), std::move(context)};
}

struct mail_unit : actor_loop {
  explicit mail_unit(caf::actor_system& system) : actor_loop(&system) {}
  virtual void wake(caf::resumable* job) = 0;
  void exec_later(caf::resumable* job) final { wake(job); }
};

static void run_on_worker(caf::actor_system& system, caf::resumable* job) {
  system.scheduler().enqueue(job);
}

static void enqueue_mail(caf::actor_control_block& to, caf_mail&& mail, actor_loop* unit) {
  to.enqueue(std::move(mail.sender), mail.id, std::move(mail.content), unit);
}

caf::message make_ping() {
  return caf::make_message(caf::sys_atom::value, caf::get_atom::value, "info");
}

#endif

// -- Actors

caf::actor make_callback_actor(caf::actor_system& system, std::function<void(caf_mail)> f) {
  caf::actor_config config;
  return caf::make_actor<callback_actor, caf::actor>(system.next_actor_id(), system.node(), &system,
                                                     config, std::move(f));
}

namespace {

/// The messages that this thread has sent with a batching loop.
thread_local std::uint64_t batched_mail_count = 0;

/// Passes a woken actor to the scheduler of `system` when the present batch of `loop` has ended.
class batching_unit final : public mail_unit {
 public:
  batching_unit(caf::actor_system& system, actor_loop& loop)
      : mail_unit(system), workers_(system), loop_(loop) {}

  void wake(caf::resumable* job) override {
    wake_after_batch(loop_, workers_, job, workers_.clock().now() + mail_batch_length);
  }

 private:
  static void wake_after_batch(actor_loop& loop, caf::actor_system& workers, caf::resumable* job,
                               caf::actor_clock::time_point latest) {
    call_on_loop(loop, [&loop, &workers, job, latest, seen = batched_mail_count] {
      if (batched_mail_count != seen && workers.clock().now() < latest)
        wake_after_batch(loop, workers, job, latest);
      else
        run_on_worker(workers, job);
    });
  }

  caf::actor_system& workers_;
  actor_loop& loop_;
};

}  // namespace

void send_mail(const caf::strong_actor_ptr& to, caf_mail mail, actor_loop* batching_loop) {
  if (!to) return;
  if (batching_loop == nullptr) return enqueue_mail(*to, std::move(mail), /*unit=*/nullptr);
  ++batched_mail_count;
  batching_unit unit{*to->home_system, *batching_loop};
  enqueue_mail(*to, std::move(mail), &unit);
}

namespace {

/// Passes exactly one response to a callback. If none has come, the destructor passes the error
/// with which CAF rejects a request to an actor that has ended.
class awaited_response {
 public:
  explicit awaited_response(response_callback callback) : callback_(std::move(callback)) {}
  awaited_response(const awaited_response&) = delete;
  ~awaited_response() {
    if (!is_delivered_) callback_(caf::make_message(make_error(caf::sec::request_receiver_down)));
  }

  void deliver(const caf::message& response) {
    if (!is_delivered_.exchange(true)) callback_(response);
  }

 private:
  const response_callback callback_;
  std::atomic<bool> is_delivered_{false};
};

}  // namespace

// Each request has a temporary sender of its own. If the receiver drops the request without
// responding, the sender is destroyed, and with it the awaited_response.
void ask_caf_actor(caf::actor_system& system, const caf::actor_addr& to, caf::message request,
                   response_callback on_response) {
  // The receiver may also send ordinary messages to the sender of a request. These are ignored.
  auto awaited = std::make_shared<awaited_response>(std::move(on_response));
  auto sender = make_callback_actor(system, [awaited = std::move(awaited)](const caf_mail& mail) {
    if (mail.id.is_response()) awaited->deliver(mail.content);
  });

  send_mail(caf::actor_cast<caf::strong_actor_ptr>(to),
            {.sender = caf::actor_cast<caf::strong_actor_ptr>(std::move(sender)),
             .id = only_request_id(),
             .content = std::move(request)});
}

void exit_callback_actor(const caf::actor& ended, caf::error reason) {
  static_cast<callback_actor*>(caf::actor_cast<caf::abstract_actor*>(ended))
      ->exit(std::move(reason));
}

caf::actor keep_exception_text(caf::actor unstarted) {
  // The default handler of CAF 0.17 drops the text. That of CAF 1.x prints it to stdout, with any
  // secret in it.
  static_cast<caf::scheduled_actor*>(caf::actor_cast<caf::abstract_actor*>(unstarted))
      ->set_exception_handler([](std::exception_ptr& thrown) {
        try {
          std::rethrow_exception(thrown);
        } catch (const std::exception& e) {
          return caf::make_error(caf::sec::runtime_error, conceal_secrets(e.what()));
        } catch (...) {
          return caf::make_error(caf::sec::runtime_error);
        }
      });
  return unstarted;
}

// -- Errors

namespace {

/// The context of a call_error is a tuple. These are the positions of its elements.
constexpr std::size_t error_text_index = 0;
constexpr std::size_t error_code_index = 1;
constexpr std::size_t error_is_temporary_index = 2;

/// Returns a call_error whose context has that layout.
caf::error make_call_error(call_error kind, std::string text, std::string code, bool is_temporary) {
  return with_context(kind, caf::make_message(std::move(text), std::move(code), is_temporary));
}

}  // namespace

caf::error make_error(call_error kind, std::string text, std::string code) {
  return make_call_error(kind, std::move(text), std::move(code), /*is_temporary=*/false);
}

caf::error error_of_outcome(const call_outcome& ended) {
  // These statuses tell an HTTP client to try again later, so they define what is temporary.
  constexpr int service_unavailable = 503;
  constexpr int insufficient_storage = 507;
  const auto status = http_status_of(ended.kind, ended.reason);
  const bool is_temporary = status == service_unavailable || status == insufficient_storage;

  const auto kind =
      ended.kind == outcome_kind::rejected ? call_error::rejected : call_error::unknown;
  return make_call_error(kind, ended.text, ended.code, is_temporary);
}

call_outcome outcome_of_error(caf::actor_system& system, const caf::error& error) {
  if (error == caf::sec::runtime_error)  // The text of an exception is not for outside clients.
    return {outcome_kind::unknown, message::Reason::INTERNAL_ERROR,
            "the actor has failed before replying; the log of its node has the cause"};

  // Only our own errors have a text, a code and the flag for a temporary rejection.
  const auto has_category_of = [&](const caf::error& other) {
    return error.category() == other.category();
  };
  const auto& context = error.context();
  const bool is_call_error = has_category_of(call_error::unknown) &&
                             context.match_elements<std::string, std::string, bool>();
  auto text = is_call_error ? context.get_as<std::string>(error_text_index)
                            : exit_reason_text(system, error);
  auto code = is_call_error ? context.get_as<std::string>(error_code_index) : "";

  // CAF's own errors, such as a timeout or the actor's end, do not say whether the handler has run.
  if (error == call_error::unknown || has_category_of(caf::sec::runtime_error) ||
      has_category_of(caf::exit_reason::kill))
    return {.kind = outcome_kind::unknown, .text = std::move(text), .code = std::move(code)};

  // Any other error is the application's way to reject the request.
  const bool is_temporary = is_call_error && context.get_as<bool>(error_is_temporary_index);
  return call_outcome::rejected(
      is_temporary ? message::Reason::OVERLOADED : message::Reason::FAILED, std::move(text),
      std::move(code));
}

}  // namespace understudy
