#pragma once
/// One partition with a flow whose plan the test writes, and a bank that the test controls. The
/// test decides when each message, timer and attempt happens, and when the plan changes.

#include "actors/entity/builtin_requests.hpp"
#include "actors/entity/operations/dead_letter_resolver.hpp"
#include "tests/actors/entity/flows.hpp"
#include "tests/runtime/service/map_view.hpp"

#include <set>

namespace flows::scripted {

using us::entities::section;
using us::entities::stored_message;

enum class work { charge, child, signal, desk, fan_out, local, rejection, bug };
/// What the handler of a charge's answer does if the charge is not done. With `retry`, the undo
/// also retries its refund by a timer, and sends a notice whose answer calls next().
enum class reaction { none, mail, retry, rejection, bug };

struct step_script {
  work does = work::charge;
  bool has_undo = true;
  bool has_timeout = false;
  bool is_final = false;
  reaction reacts = reaction::none;
};
inline constexpr unsigned step_count = 5;
/// The steps "0" to "4", and the order in which the running version has some of them.
struct plan_script {
  std::array<step_script, step_count> steps = {};
  std::vector<unsigned> order = {};
};
inline std::array<plan_script, 2> scripts;  ///< For the parent, and for its children.

/// Receives texts such as "charge 1", "refund 1" and "mail 1".
struct bank : us::effect {
  using messages = us::list<Release>;
  static constexpr bool in_order = false;
  void on(Release::Reader) {}
};

/// Logs each step, each undo and its end.
template <unsigned Depth>
struct flow : us::steps<flow<Depth>, Rows> {
  using requests = us::list<Ask, Stop, Start>;
  using messages = us::list<Tick, Due, Item, us::answer<Release>, us::answer<Ask>>;
  using tables = us::list<us::table<Item, "desks">>;
  using step = typename us::steps<flow, Rows>::step;

  static auto plan() {
    const std::array all{
        step{"0", &flow::run<0>, &flow::undo<0>}, step{"1", &flow::run<1>, &flow::undo<1>},
        step{"2", &flow::run<2>, &flow::undo<2>}, step{"3", &flow::run<3>, &flow::undo<3>},
        step{"4", &flow::run<4>, &flow::undo<4>}};
    std::vector<step> chosen;
    for (const auto index : scripts[Depth].order) {
      auto& added = chosen.emplace_back(all[index]);
      added.is_final = script(added.name).is_final;
      if (!script(added.name).has_undo) added.undo = nullptr;
    }
    return chosen;
  }
  static const step_script& script(const std::string& name) {
    return scripts[Depth].steps[std::stoul(name)];
  }

  void on(Ask::Reader, us::responder<Notes> sender) {
    this->edit().setCursor(sender.id());
    this->log("start");
    this->start_steps();
  }
  template <unsigned Index>
  void run() {
    run_step(std::to_string(Index));
  }
  template <unsigned Index>
  void undo() {
    this->log("undo " + std::to_string(Index));
    tell_bank("refund", std::to_string(Index));
    if (scripts[Depth].steps[Index].reacts == reaction::retry)
      tell_bank("notice", std::to_string(Index));
  }
  void run_step(const std::string& name) {
    this->log("run " + name);
    if (script(name).has_timeout) this->template timer<Tick>(1h);
    switch (script(name).does) {
      case work::charge: return tell_bank("charge", name);
      case work::child:
        return void(this->template send<Ask>(us::ref<flow<1>>{this->key() + name}, {.name = name}));
      case work::signal: return this->wait();
      case work::desk: return void(this->template send<Ask>(us::ref<desk>{"a"}, {.name = name}));
      case work::fan_out:
        for (const auto* each : {"a", "b"}) this->template rows<Item>().edit(each);
        return void(this->template send_each<Ask, desk>(this->template rows<Item>()));
      case work::local: return this->edit().setSize(this->read().getSize() + 1);
      case work::rejection: tell_bank("charge", name); throw us::rejected{"no card"};
      case work::bug: throw std::runtime_error{"a bug"};
    }
  }
  void tell_bank(const std::string& verb, const std::string& name) {
    this->template send<Release>(us::ref<bank>{},
                                 {.name = verb == "charge" ? name : "", .attempts = 3})
        .setText(verb + " " + name);
  }
  void on(us::answer<Release> charge) {
    if (charge.name().empty()) return on_other_answer(charge.request().getText(), charge.done());
    if (charge.done()) return script(charge.name()).has_timeout ? this->next() : void();
    switch (script(charge.name()).reacts) {
      case reaction::none: return;
      case reaction::mail: return tell_bank("mail", charge.name());
      case reaction::retry: tell_bank("charge", charge.name()); return this->retry();
      case reaction::rejection: throw us::rejected{"not paid"};
      case reaction::bug: throw std::runtime_error{"a bug"};
    }
  }
  void on_other_answer(const std::string& text, bool is_done) {
    const auto name = text.substr(text.find(' ') + 1);
    if (is_done && text.starts_with("notice")) this->next();
    if (is_done || !text.starts_with("refund") || script(name).reacts != reaction::retry) return;
    this->template timer<Item>(1h, name).setValue(std::stoul(name));
    this->retry();
  }
  void on(Item::Reader again) { tell_bank("refund", std::to_string(again.getValue())); }
  void on(us::answer<Ask> asked) {
    if (asked.done() && !asked.name().empty() && script(asked.name()).has_timeout) this->next();
  }
  void on(Start::Reader signal) {
    if (script(signal.getName()).does != work::signal) throw us::rejected{"no signal is expected"};
    this->require_step(signal.getName().cStr());
    this->log("signal " + std::string{signal.getName()});
    this->next();
  }
  void on(Due::Reader note) { this->log(note.getId().cStr()); }
  void on(Tick::Reader) { this->fail("too late"); }
  void on(Stop::Reader stop) {
    this->fail("stopped");
    if (stop.hasName()) this->template reply<Notes>(this->read().getCursor());
  }
  void finished(const us::ending& end) {
    for (const auto& each : end.not_undone) this->log("left " + each);
    this->log(end.done() ? "done" : end.abandoned() ? "abandoned" : "failed");
    this->template reply<Notes>(this->read().getCursor());
  }
};

/// How one attempt at the bank ends. With `lost` and `crash`, the bank has acted nevertheless.
enum class attempt { done, rejected, unreachable, lost, crash };

class world final : public us::entities::dispatch_environment {
 public:
  world() { records.time_ms = 1'800'000'000'000; }

  /// Starts a version of the program with the current `scripts`.
  void release() {
    types_ = {us::detail::describe_entity<flow<0>>("parent"),
              us::detail::describe_entity<flow<1>>("child"),
              us::detail::describe_entity<desk>("desk")};
  }
  us::entities::dispatcher handlers() { return {*this, records}; }
  using resolver = us::entities::dead_letter_resolver;
  void resolve(decltype(&resolver::replay) action, us::message::StoredMessage::Reader letter) {
    auto request = handlers();
    (resolver{request}.*action)(letter);
  }
  /// Returns the error of `action`, or an empty string.
  static std::string error_of(const std::function<void()>& action) try {
    action();
    return {};
  } catch (const us::rejected& e) {
    return e.what();
  }
  /// Calls an entity, or cancels its request `parts.resume`. Returns the error, or an empty string.
  template <class Request, class Fill = us::detail::no_fill>
  std::string call(us::entities::invoke_parts parts, Fill fill = {}) {
    capnp::MallocMessageBuilder body{16}, reply{16};
    fill(body.initRoot<Request>());
    parts.type = capnp::typeId<Request>();
    parts.body = body.getRoot<capnp::AnyPointer>().asReader();
    parts.accepts_late_reply = true;
    const auto request = make_invoke(parts);
    request->getRoot<us::message::Invoke>().setCancels(!parts.resume.empty());
    return error_of([&] { handlers().invoke(request->getRoot<us::message::Invoke>(), reply); });
  }
  void start(const char* key = "p") {
    call<Ask>({.entity = "parent", .key = key, .idempotency_key = 1});
  }
  std::string cancel_as_client() {
    return call<Ask>({.entity = "parent", .key = "p", .resume = "k0000000000000001"});
  }
  static const char* type_of(const std::string& key) {
    return key.size() == 1 ? "parent" : "child";
  }
  std::string signal(const std::string& key, unsigned step) {
    return call<Start>({type_of(key), key}, [&](auto in) { in.setName(std::to_string(step)); });
  }
  std::string fail(const std::string& key, bool abandons = false) {
    return error_of([&] { handlers().fail_entity(type_of(key), key, "by hand", abandons); });
  }

  std::vector<std::string> names(section part) { return hidden.names(part, "", "", SIZE_MAX); }
  /// Delivers the oldest message. Returns false if there is none.
  bool deliver() {
    const auto name = us::entities::message_name("shop/0/0", delivered_ + 1);
    if (!hidden.get(section::message, name)) return false;
    const std::string bytes{*hidden.get(section::message, name)};
    hidden.erase(section::message, name);
    ++delivered_;
    if (const auto result = handlers().receive(*stored_message{bytes});
        !us::entities::has_run(result))
      throw std::logic_error{"the whole channel waits: " +
                             std::get<us::entities::waits>(result).cause};
    return true;
  }
  /// Fires the timers or procedures that are due. Returns false if none has run.
  bool fire(section part) {
    bool has_run = false;
    for (const auto& name : names(part))
      has_run |= us::entities::has_run(handlers().fire(scheduled_name(part, name)));
    return has_run;
  }
  /// Runs one attempt of a pending effect. Returns false if there is none.
  bool run_effect(attempt how, std::size_t choice = 0) {
    const auto pending = names(section::effect);
    if (pending.empty()) return false;
    const auto& name = pending[choice % pending.size()];
    handlers().effects().start_attempt(name);
    const stored_message effect{hidden.get(section::effect, name)};
    last_effect_id = effect->getEffectId();
    if (how != attempt::rejected && how != attempt::unreachable)
      acted[std::string{us::text_of(effect->getSender().getKey())}].insert(
          us::entities::stored_record<Release>(effect->getBody())->getText());
    capnp::MallocMessageBuilder request{32};
    if (how == attempt::done || how == attempt::rejected) {
      auto result = request.initRoot<us::message::OutboxRequest>().initFinishEffect();
      result.setKey(us::data_of(name));
      how == attempt::done ? result.setReply(effect->getBody()) : result.setFailure("409");
      handlers().effects().finish(result);
    } else if (how != attempt::crash) {
      auto failure = request.initRoot<us::message::OutboxRequest>().initFailEffect();
      failure.setKey(us::data_of(name));
      failure.setAttempt(effect->getAttempts() + 1);
      handlers().effects().fail_attempt(failure);
    }
    return true;
  }
  /// Discards or replays the first dead letter. Returns false if there is none.
  bool resolve_dead_letter(bool discards) {
    const auto letters = names(section::dead);
    if (letters.empty()) return false;
    const std::string bytes{*hidden.get(section::dead, letters.front())};
    if (const stored_message letter{bytes};
        discards && letter->getFailure().startsWith("the flow is abandoned"))
      ++discarded_reports[std::string{us::text_of(letter->getReceiver().getKey())}];
    if (discards) resolve(&resolver::discard, *stored_message{bytes});
    if (discards || error_of([&] { resolve(&resolver::replay, *stored_message{bytes}); }).empty())
      hidden.erase(section::dead, letters.front());
    return true;
  }
  /// Runs everything that can run now, with a bank that accepts everything unless it is down.
  void settle(bool is_bank_up = true) {
    while (deliver() || fire(section::procedure) || fire(section::timer) ||
           (is_bank_up && run_effect(attempt::done)))
      continue;
  }
  void pass_an_hour() { records.time_ms += 3'600'000; }

  us::test::map_view records;
  us::entities::outbox hidden{*this, records};
  std::map<std::string, std::vector<std::string>> logs;  ///< By the key of the flow.
  std::map<std::string, std::set<std::string>> acted;    ///< What the bank has executed, by flow.
  std::map<std::string, int> discarded_reports;  ///< The letters of abandoned flows, by flow.
  std::string last_effect_id;
  us::entities::dispatch_limits bounds;

 private:
  const std::string& service_name() const override { return service_; }
  us::entities::dispatch_limits limits() const override { return bounds; }
  const us::detail::receiver_info* find_entity(std::string_view name) const override {
    return &*std::ranges::find(types_, name, &us::detail::receiver_info::name);
  }
  us::entities::receiver_name locate(const us::detail::outgoing_message& message) override {
    for (const auto& each : types_)
      if (each.class_id == message.receiver_class) return {service_, each.name};
    return {service_, "bank"};
  }
  std::optional<std::uint32_t> partition_of(us::entities::receiver_name,
                                            std::string_view) const override {
    return 0;
  }
  us::rejection explain_exception(const us::detail::handler_info&,
                                  capnp::AnyPointer::Reader) override {
    auto cause = us::rejection_from_exception();
    if ((cause.reason == us::message::Reason::INTERNAL_ERROR && cause.text != "a bug") ||
        cause.reason == us::message::Reason::MALFORMED)
      throw std::logic_error{cause.text};
    return cause;
  }
  void report_after_commit(us::entities::log_token&, us::entities::work_report report) override {
    const auto* line = std::get_if<us::entities::log_line>(&report);
    if (line != nullptr && !line->text.starts_with("the flow is abandoned"))
      logs[line->key].push_back(line->text);
  }

  const std::string service_ = "shop";
  std::vector<us::detail::receiver_info> types_;
  std::uint64_t delivered_ = 0;
};

}  // namespace flows::scripted
