#include "tests/swarm/application.hpp"

#include "apps/kv/commands/commands.hpp"
#include "runtime/simulation/simulate_work.hpp"
#include "tests/support/bug_drill.hpp"
#include "tests/support/fragile.hpp"
#include "tests/support/record_counter.hpp"

namespace understudy::swarm {
namespace {

constexpr std::string_view tag_start = "<job ";

/// An entity has no constructor arguments.
outside_world* outside_of_entities = nullptr;

void note_handler(std::uint64_t id) {
  auto& last = outside_of_entities->last_handled_at[id];
  last = std::max(last, outside_of_entities->now());
}

/// Fills in a message to an inbox.
void fill_mark(Deliver::Builder out, std::uint64_t id, mark_kind kind) {
  note_handler(id);
  out.setMark(mark_of(id, kind));
}

void perform(Job::Reader job) {
  note_handler(job.getId());
  simulate_work(std::chrono::microseconds{job.getMicros()});
  if (job.getEnding() == Job::Ending::REJECT)
    throw rejected{"the job asks for a rejection", "asked_for"};
  if (job.getEnding() == Job::Ending::CRASH) throw std::runtime_error{"the job asks for a crash"};
}

struct bank : effect {
  using messages = list<Charge, Order>;
  static constexpr bool in_order = false;
  explicit bank(outside_world* outside) : outside_(outside) {}
  void on(Charge::Reader charge) {
    outside_->effect_ids[charge.getJob().getId()].emplace(id());
    if (attempt() == 1 && charge.getJob().getId() % 4 == 0) throw std::runtime_error{"try again"};
    perform(charge.getJob());
  }
  /// Rejects a repeated charge, like a bank that is still executing the first attempt.
  void on(Order::Reader order) {
    const bool is_new = outside_->actions[order.getId()].insert(order.getAction()).second;
    if (!is_new && order.getAction() == Order::Action::CHARGE) throw rejected{"409"};
    if (is_new && order.getId() % 5 == static_cast<unsigned>(order.getAction()))
      throw retry_after{std::chrono::milliseconds{200}, "the response is lost"};
  }

 private:
  outside_world* outside_;
};

struct carrier : effect {
  using messages = list<Trip>;
  static constexpr bool in_order = false;
  static constexpr unsigned concurrency = carrier_slots;
  explicit carrier(outside_world* outside) : outside_(outside) {}
  void on(Trip::Reader trip) {
    if (outside_->on_trip) outside_->on_trip(trip, attempt());
  }

 private:
  outside_world* outside_;
};

/// Leaves the delay between the attempts to the effect.
constexpr backoff_range no_backoff{std::chrono::milliseconds{1}, std::chrono::milliseconds{1}};

void fill_trip(Trip::Builder trip, std::uint64_t id) {
  trip.setId(id);
  trip.setSentNanos(outside_of_entities->now().count());
}

void fill_order(Order::Builder order, Start::Reader start, Order::Action action) {
  note_handler(start.getJob().getId());
  order.setId(start.getJob().getId());
  order.setAction(action);
}

service make_shop(const cluster_config& config, outside_world& outside) {
  service shop{"shop"};
  shop.add<tally>("tally").add<courier>("courier").add<bank>("bank", &outside);
  shop.add<reminder>("reminder").add<shipper>("shipper").add<carrier>("carrier", &outside);
  shop.last_write_wins<Progress>();
  fragile::add_fragile_handlers(shop);
  if (!config.find_service("depot")) shop.add<inbox>("inbox");
  if (config.find_service("shop")->replication != replication_pattern::leader_follower) return shop;
  shop.add<broker>("broker");
  shop.add<board>("board").add<saga>("saga").add<parcel>("parcel").add<journey>("journey");
  // Unlike a rollback, a new release must know each step that may be stored.
  const bool is_release_after_second = outside.has_faulty_code && outside.has_run_second_version;
  auto& plan = detail::service_access::receivers(shop).back().steps;
  if (config.find_service("counter") || is_release_after_second)
    plan.insert(plan.begin() + 1, {"screen", "screen", [](detail::invocation&) {}});
  return shop;
}

/// Declares all entities as parallel, and makes each handler just slow enough for another thread.
void make_parallel(service& target) {
  for (auto& receiver : detail::service_access::receivers(target)) {
    if (receiver.kind != detail::receiver_kind::entity) continue;
    receiver.is_parallel = true;
    for (auto& handler : receiver.handlers)
      handler.run = [run = handler.run](detail::invocation& input) {
        simulate_work(std::chrono::microseconds{100});
        run(input);
      };
  }
}

std::int64_t sum_of_shares(Tally::Reader state) {
  std::int64_t sum = 0;
  for (const auto each : state.getShares()) sum += each.getValue();
  return sum;
}

}  // namespace

std::string inbox_key(std::uint64_t id, int copy) {
  return std::to_string(id / 32) + "." + std::to_string(copy);
}

std::string tag_of(std::uint64_t id) {
  return std::string{tag_start} + std::to_string(id) + ">";
}

std::string find_tag(std::string_view request) {
  const auto start = request.find(tag_start);
  if (start == request.npos) return {};
  return std::string{request.substr(start, request.find('>', start) + 1 - start)};
}

void tally::on(Add::Reader add, Total::Builder out) {
  edit().setValue(read().getValue() + add.getAmount());
  std::map<std::uint64_t, std::int64_t> values{{add.getJob().getId() % 3, add.getAmount()}};
  for (const auto each : read().getShares()) values[each.getId()] += each.getValue();
  auto shares = edit().initShares(static_cast<unsigned>(values.size()));
  for (unsigned i = 0; const auto& [id, value] : values) {
    shares[i].setId(id);
    shares[i++].setValue(value);
  }
  out.setValue(sum_of_shares(read()));
  perform(add.getJob());
}

void tally::on(Get::Reader get, Total::Builder out) const {
  out.setValue(sum_of_shares(read()));
  perform(get.getJob());
}

void inbox::on(Deliver::Reader deliver) {
  note_handler(deliver.getMark() / static_cast<std::uint64_t>(mark_kind::count));
  if (deliver.getMark() % 2 == 0)
    return edit().setMarks(append(read().getMarks(), deliver.getMark()));

  // Grow the list by hand, from a Reader that follows an edit.
  auto state = edit();
  const auto old = read().getMarks();
  auto marks = state.initMarks(old.size() + 1);
  for (unsigned i = 0; i < old.size(); ++i) marks.set(i, old[i]);
  marks.set(old.size(), deliver.getMark());
}

void inbox::on(Ask::Reader ask) {
  perform(ask.getJob());
}

void courier::on(Publish::Reader publish) {
  const auto start = publish.getStart();
  const auto id = start.getJob().getId();
  if (id % 8 == 0) log("job " + std::to_string(id));
  if (start.getWay() == Start::Way::MESSAGE) {
    send<Ask>(ref<inbox>{inbox_key(id)}).setJob(start.getBackground());
  } else if (start.getWay() == Start::Way::EFFECT) {
    send<Charge>(ref<bank>{}, {.name = std::to_string(id), .attempts = 3})
        .setJob(start.getBackground());
    if (start.getBackground().getEnding() == Job::Ending::CRASH)
      timer<Cancel>(std::chrono::milliseconds{start.getDelayMillis()}, std::to_string(id))
          .setId(id);
  } else {
    const auto due_ms = now_ms() + start.getDelayMillis();
    auto due = timer<Due>(due_ms, std::to_string(id));
    due.setId(id);
    due.setAtMillis(due_ms);
  }
  perform(start.getJob());
}

void courier::on(answer<Ask> asked) {
  deliver(asked.request().getJob().getId(), asked.done() ? mark_kind::done : mark_kind::failed);
}

void courier::on(answer<Charge> charged) {
  deliver(charged.request().getJob().getId(), charged.done() ? mark_kind::done : mark_kind::failed);
}

void courier::on(Due::Reader due) {
  deliver(due.getId(), now_ms() < due.getAtMillis() ? mark_kind::fired_early : mark_kind::done);
}

void courier::deliver(std::uint64_t id, mark_kind kind) {
  fill_mark(send<Deliver>(ref<inbox>{inbox_key(id)}), id, kind);
}

void reminder::on(Arm::Reader arm) {
  edit().setEvents(read().getEvents() + 1);
  timer<Due>(std::min(now_ms() + arm.getDelayMillis(), arm.getLatestMillis()))
      .setId(arm.getJob().getId());
  note_handler(arm.getJob().getId());
}

void reminder::on(Disarm::Reader, Total::Builder out) {
  if (read().getEvents() != 1) return;
  edit().setEvents(read().getEvents() + disarmed);
  cancel<Due>();
  out.setValue(1);
}

void reminder::on(Due::Reader due) {
  edit().setEvents(read().getEvents() + 1);
  fill_mark(send<Deliver>(ref<inbox>{inbox_key(due.getId())}), due.getId(), mark_kind::done);
}

void board::on(Await::Reader await, responder<Total> client) {
  const auto job = await.getStart().getBackground();
  send<Ask>(ref<inbox>{inbox_key(job.getId())}, {.name = client.id()}).setJob(job);
  perform(await.getStart().getJob());
}

void board::on(answer<Ask> asked) {
  const auto id = asked.request().getJob().getId();
  fill_mark(send<Deliver>(ref<inbox>{inbox_key(id)}), id,
            asked.done() ? mark_kind::done : mark_kind::failed);
  if (is_open(asked.name())) reply<Total>(asked.name());
}

void board::on(Publish::Reader publish) {
  const auto id = publish.getStart().getJob().getId();
  for (int i = 0; i < fan_out_copies; ++i) rows<Total>().edit(inbox_key(id, i));
  send_each<Deliver, inbox>(rows<Total>()).setMark(mark_of(id, mark_kind::done));
  rows<Total>().clear();
  perform(publish.getStart().getJob());
}

void saga::on(Await::Reader await, responder<Total> client) {
  edit().setStart(await.getStart());
  edit().setRequest(client.id());
  start_steps();
  perform(await.getStart().getJob());
}

void saga::linger() {
  timer<Due>(std::chrono::milliseconds{read().getStart().getDelayMillis()});
}

void saga::charge() {
  send<Charge>(ref<bank>{}, {.attempts = 3}).setJob(read().getStart().getBackground());
}

void saga::finished(const ending& end) {
  deliver(end.done() ? mark_kind::done : mark_kind::failed);
  reply<Total>(read().getRequest());
}

void saga::deliver(mark_kind kind) {
  const auto id = read().getStart().getJob().getId();
  fill_mark(send<Deliver>(ref<inbox>{inbox_key(id)}), id, kind);
}

void parcel::on(Await::Reader await, responder<Total> parent) {
  edit().setStart(await.getStart());
  edit().setRequest(parent.id());
  start_steps();
}

void parcel::linger() {
  if (read().getStart().getBackground().getEnding() != Job::Ending::SUCCEED)
    throw rejected{"no address"};
  timer<Due>(std::chrono::milliseconds{read().getStart().getDelayMillis()});
}

void parcel::ship() {
  fill_order(send<Order>(ref<bank>{}), read().getStart(), Order::Action::SHIP);
}

void parcel::deliver(mark_kind kind) {
  const auto id = read().getStart().getJob().getId();
  fill_mark(send<Deliver>(ref<inbox>{inbox_key(id)}), id, kind);
}

void journey::on(Await::Reader await, responder<Total> client) {
  edit().setStart(await.getStart());
  edit().setRequest(client.id());
  start_steps();
  perform(await.getStart().getJob());
}

void journey::pay() {
  fill_order(send<Order>(ref<bank>{}), read().getStart(), Order::Action::CHARGE);
}

void journey::refund() {
  fill_order(send<Order>(ref<bank>{}), read().getStart(), Order::Action::REFUND);
}

void journey::deliver() {
  send<Await>(ref<parcel>{"p" + key()}).setStart(read().getStart());
  if (read().getStart().getJob().getId() % 3 == 0) timer<Due>(std::chrono::milliseconds{330});
}

void journey::finished(const ending& end) {
  const auto id = read().getStart().getJob().getId();
  fill_mark(send<Deliver>(ref<inbox>{inbox_key(id)}), id,
            end.done()        ? mark_kind::done
            : end.abandoned() ? mark_kind::abandoned
                              : mark_kind::failed);
  for (const auto& name : end.not_undone)
    if (name != "screen")
      send<Deliver>(ref<inbox>{inbox_key(id)})
          .setMark(mark_of(
              id, name == "pay" ? mark_kind::pay_not_undone : mark_kind::deliver_not_undone));
  reply<Total>(read().getRequest());
}

void shipper::on(Haul::Reader haul, Total::Builder) {
  for (unsigned i = 0; i < haul.getCount(); ++i)
    fill_trip(send<Trip>(ref<carrier>{}, {.backoff = no_backoff}), haul.getFirst() + i);
}

void broker::on(Haul::Reader haul, responder<Total> client) {
  for (unsigned i = 0; i < haul.getCount(); ++i)
    fill_trip(send<Trip>(ref<carrier>{}, {.backoff = no_backoff}), haul.getFirst() + i);
  client.reply([](auto) {});
}

void desk::on(Once::Reader once, Total::Builder) {
  outside_->fencing_tokens[{outside_->now(), node().name}] = start_context().epoch.value;
  perform(once.getJob());
  ++outside_->executions[once.getJob().getId()];
}

void echo::on(Once::Reader once, Total::Builder) {
  perform(once.getJob());
  ++outside_->executions[once.getJob().getId()];
}

void echo::on(Repeatable::Reader repeatable, Total::Builder) {
  perform(repeatable.getJob());
  ++outside_->executions[repeatable.getJob().getId()];
}

app make_application(const cluster_config& config, outside_world& outside) {
  app made{.name = "swarm", .version = config.find_service("counter") ? "2" : "1"};
  outside_of_entities = &outside;
  outside.has_run_second_version |= made.version == "2";
  if (config.find_service("kv")) made.services.push_back(kv::make_service());
  if (config.find_service("shop")) made.services.push_back(make_shop(config, outside));
  if (config.find_service("depot")) made.services.emplace_back("depot").add<inbox>("inbox");
  if (config.find_service("counter")) made.services.push_back(record_counter_service());
  if (outside.has_parallel_entities) std::ranges::for_each(made.services, make_parallel);
  if (config.find_singleton("desk")) made.actors = {on_one_node<desk>("desk", &outside)};
  if (outside.has_echo) made.actors.push_back(on_each_node<echo>("echo", &outside));
  if (config.find_singleton("juggler"))
    made.actors.push_back(on_one_node<fragile::juggler>("juggler"));
  if (config.tracing.sample)
    made.on_span = [&outside](const span& finished) { outside.spans.push_back(finished); };
  if (outside.has_faulty_code) {
    const auto pattern = config.find_service("shop")->replication;
    fragile::add_faulty_code(made, *std::ranges::find(made.services, "shop", &service::name),
                             pattern == replication_pattern::leader_follower);
    made.version += "-" + fragile::bug_drill::version();
  }
  return made;
}

}  // namespace understudy::swarm
