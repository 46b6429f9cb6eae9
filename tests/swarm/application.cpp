#include "tests/swarm/application.hpp"

#include "apps/kv/commands/commands.hpp"
#include "runtime/simulation/simulate_work.hpp"
#include "tests/support/record_counter.hpp"

namespace understudy::swarm {
namespace {

void perform(Job::Reader job) {
  simulate_work(std::chrono::microseconds{job.getMicros()});
  if (job.getEnding() == Job::Ending::REJECT) throw rejected{"the job asks for a rejection"};
  if (job.getEnding() == Job::Ending::CRASH) throw std::runtime_error{"the job asks for a crash"};
}

struct bank : effect {
  using messages = list<Charge>;
  explicit bank(outside_world* outside) : outside_(outside) {}
  void on(Charge::Reader charge) {
    outside_->effect_ids[charge.getJob().getId()].emplace(id());
    if (attempt() == 1 && charge.getJob().getId() % 4 == 0) throw std::runtime_error{"try again"};
    perform(charge.getJob());
  }

 private:
  outside_world* outside_;
};

service make_shop(const cluster_config& config, outside_world& outside) {
  service shop{"shop"};
  shop.add<tally>("tally").add<courier>("courier").add<bank>("bank", &outside);
  if (!config.find_service("depot")) shop.add<inbox>("inbox");
  if (config.find_service("shop")->replication == replication_pattern::leader_follower)
    shop.add<board>("board").add<saga>("saga");
  return shop;
}

service make_echo(outside_world& outside) {
  service echo{"echo"};
  echo.on<Once, Total>([&outside](Once::Reader once, Total::Builder) {
    perform(once.getJob());
    ++outside.executions[once.getJob().getId()];
  });
  echo.on<Repeatable, Total>([](Repeatable::Reader in, Total::Builder) { perform(in.getJob()); })
      .idempotent();
  return echo;
}

}  // namespace

std::string inbox_key(std::uint64_t id, int copy) {
  return std::to_string(id / 32) + "." + std::to_string(copy);
}

void tally::on(Add::Reader add, Total::Builder out) {
  edit().setValue(read().getValue() + add.getAmount());
  out.setValue(read().getValue());
  perform(add.getJob());
}

void tally::on(Get::Reader get, Total::Builder out) const {
  out.setValue(read().getValue());
  perform(get.getJob());
}

void inbox::on(Deliver::Reader deliver) {
  edit().setMarks(append(read().getMarks(), deliver.getMark()));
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
  send<Deliver>(ref<inbox>{inbox_key(id)}).setMark(mark_of(id, kind));
}

void board::on(Await::Reader await, responder<Total> client) {
  const auto job = await.getStart().getBackground();
  send<Ask>(ref<inbox>{inbox_key(job.getId())}, {.name = client.id()}).setJob(job);
  perform(await.getStart().getJob());
}

void board::on(answer<Ask> asked) {
  const auto id = asked.request().getJob().getId();
  send<Deliver>(ref<inbox>{inbox_key(id)})
      .setMark(mark_of(id, asked.done() ? mark_kind::done : mark_kind::failed));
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
  send<Deliver>(ref<inbox>{inbox_key(id)}).setMark(mark_of(id, kind));
}

void desk::on(Once::Reader once, Total::Builder) {
  outside_->fencing_tokens[{outside_->now(), node().name}] = start_context().epoch.value;
  perform(once.getJob());
  ++outside_->executions[once.getJob().getId()];
}

app make_application(const cluster_config& config, outside_world& outside) {
  app made{.name = "swarm", .version = config.find_service("counter") ? "2" : "1"};
  if (config.find_service("kv")) made.services.push_back(kv::make_service());
  if (config.find_service("shop")) made.services.push_back(make_shop(config, outside));
  if (config.find_service("depot")) made.services.emplace_back("depot").add<inbox>("inbox");
  if (config.find_service("echo")) made.services.push_back(make_echo(outside));
  if (config.find_service("counter")) made.services.push_back(counter_service());
  if (config.find_singleton("desk")) made.actors = {on_one_node<desk>("desk", &outside)};
  return made;
}

}  // namespace understudy::swarm
