// Implements callback_actor.hpp and caf_message.hpp.
#include "runtime/caf/callback_actor.hpp"

#include <caf/actor_system.hpp>
#include <caf/mailbox_element.hpp>
#include <caf/make_actor.hpp>
#include <caf/scheduled_actor.hpp>

#include <utility>

namespace understudy {

#if UNDERSTUDY_CAF_1

struct callback_actor final : caf::abstract_actor {
  callback_actor(caf::actor_config& config, std::function<void(caf_mail)> f)
      : abstract_actor(config), receive(std::move(f)) {}
  bool enqueue(caf::mailbox_element_ptr mail, actor_loop*) override {
    receive({std::move(mail->sender), mail->mid, std::move(mail->payload), ctrl()});
    return true;
  }
  const char* name() const override { return "understudy.handle"; }
  void force_close_mailbox() override {}
  void setup_metrics() {}

  std::function<void(caf_mail)> receive;
};

caf::type_id_t detail::add_caf_type(const caf::detail::meta_object& type) {
  static caf::type_id_t next = caf::id_block::understudy::end;
  caf::detail::set_global_meta_objects(next, caf::make_span(&type, 1));
  return next++;
}

static caf::error with_context(call_error kind, caf::message context) {
  return {kind, std::move(context)};
}

void send_mail(const caf::strong_actor_ptr& to, caf_mail mail) {
  if (to) to->enqueue(caf::make_mailbox_element(mail.sender, mail.id, mail.content), nullptr);
}

caf::message make_ping() {
  return caf::make_message(caf::sys_atom_v, caf::get_atom_v, "info");
}

#else

struct callback_actor final : caf::monitorable_actor {
  callback_actor(caf::actor_config& config, std::function<void(caf_mail)> f)
      : monitorable_actor(config), receive(std::move(f)) {}
  void enqueue(caf::mailbox_element_ptr mail, actor_loop*) override {
    receive({std::move(mail->sender), mail->mid, mail->move_content_to_message(), ctrl()});
  }

  std::function<void(caf_mail)> receive;
};

static caf::error with_context(call_error kind, caf::message context) {
  return {static_cast<std::uint8_t>(kind), caf::atom("understudy"), std::move(context)};
}

void send_mail(const caf::strong_actor_ptr& to, caf_mail mail) {
  if (to) to->enqueue(mail.sender, mail.id, mail.content, nullptr);
}

caf::message make_ping() {
  return caf::make_message(caf::sys_atom::value, caf::get_atom::value, "info");
}

#endif

caf::actor make_callback_actor(caf::actor_system& system, std::function<void(caf_mail)> f) {
  caf::actor_config config;
  return caf::make_actor<callback_actor, caf::actor>(system.next_actor_id(), system.node(), &system,
                                                     config, std::move(f));
}

caf::actor keep_exception_text(caf::actor unstarted) {
#if !UNDERSTUDY_CAF_1
  static_cast<caf::scheduled_actor*>(caf::actor_cast<caf::abstract_actor*>(unstarted))
      ->set_exception_handler([](std::exception_ptr& thrown) {
        try {
          std::rethrow_exception(thrown);
        } catch (const std::exception& e) {
          return caf::make_error(caf::sec::runtime_error, e.what());
        } catch (...) {
          return caf::make_error(caf::sec::runtime_error);
        }
      });
#endif
  return unstarted;
}

caf::error make_error(call_error kind, std::string text, std::string code) {
  return with_context(kind,
                      caf::make_message(std::move(text), std::move(code), /*is_temporary=*/false));
}

caf::error error_of_outcome(const call_outcome& ended) {
  const auto status = http_status_of(ended.kind, ended.reason);
  // These statuses tell an HTTP client to try again later, so they define what is temporary.
  return with_context(
      ended.kind == outcome_kind::rejected ? call_error::rejected : call_error::unknown,
      caf::make_message(ended.text, ended.code, status == 503 || status == 507));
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
  const bool has_parts = has_category_of(call_error::unknown) &&
                         context.match_elements<std::string, std::string, bool>();
  auto text = has_parts ? context.get_as<std::string>(0) : exit_reason_text(system, error);
  // CAF's own errors, such as a timeout or the actor's end, do not say whether the handler has run.
  if (error == call_error::unknown || has_category_of(caf::sec::runtime_error) ||
      has_category_of(caf::exit_reason::kill))
    return {outcome_kind::unknown, message::Reason::NONE, std::move(text)};

  // Any other error is the application's way to reject the request.
  const bool is_temporary = has_parts && context.get_as<bool>(2);
  return call_outcome::rejected(
      is_temporary ? message::Reason::OVERLOADED : message::Reason::FAILED, std::move(text),
      has_parts ? context.get_as<std::string>(1) : "");
}

}  // namespace understudy
