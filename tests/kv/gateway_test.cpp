// What clients of HTTP ask of kv: a command about all keys is many requests there too.
#include "actors/app/admin/gateway.hpp"
#include "apps/kv/commands/command_context.hpp"
#include "runtime/live/live_clock.hpp"
#include "runtime/live/live_random.hpp"
#include "tests/kv/fake_replica.hpp"

#include <caf/actor_system.hpp>
#include <caf/actor_system_config.hpp>
#include <caf/send.hpp>
#include <gtest/gtest.h>

#include <future>
#include <string>
#include <thread>

namespace kv::test {
namespace {

class no_lines final : public us::log_sink {
 public:
  void write(us::severity, std::string_view, std::initializer_list<us::log_field>) override {}
};

class Gateway : public testing::Test {
 protected:
  Gateway() {
    for (auto key : {us::replica_key("kv"), us::gateway_key("kv")})
      while (!node_->registry->find(key)) std::this_thread::yield();
  }
  ~Gateway() override {
    for (auto& actor : {replica_, gateway_}) caf::anon_send_exit(actor, caf::exit_reason::kill);
  }

  us::call_outcome ask(const std::vector<std::string>& command) {
    auto body = std::make_shared<capnp::MallocMessageBuilder>();
    auto into = body->initRoot<Command>().initArguments(static_cast<unsigned>(command.size()));
    for (unsigned i = 0; i < command.size(); ++i) into.set(i, as_data(command[i]));
    auto promise = std::make_shared<std::promise<us::call_outcome>>();
    auto outcome = promise->get_future();
    us::post(gateway_,
             us::execute_request{capnp::typeId<Command>(), body, [promise](us::call_outcome o) {
                                   promise->set_value(std::move(o));
                                 }});
    return outcome.get();
  }

  std::shared_ptr<replica_script> script_ = std::make_shared<replica_script>();

 private:
  us::node_ptr make_node() {
    auto made = std::make_shared<us::node_context>();
    made->cluster = "test";
    made->name = "a";
    made->id = us::node_id_of("a");
    made->nodes = {{made->id, "a"}};
    made->timing.request_timeout = std::chrono::seconds{30};
    made->ports.clock = std::make_shared<us::live_clock>(system_);
    made->ports.random = std::make_shared<us::live_random>();
    made->ports.log = std::make_shared<no_lines>();
    made->metrics = std::make_shared<us::metrics>();
    made->registry = std::make_shared<us::actor_registry>();
    return made;
  }

  caf::actor_system_config config_;
  caf::actor_system system_{config_};
  us::node_ptr node_ = make_node();
  caf::actor replica_ = system_.spawn<fake_replica>(node_, script_);
  caf::actor gateway_ =
      us::spawn_gateway(system_, node_, "kv", {}, false, us::make_partitioning(make_service(), 1));
};

TEST_F(Gateway, MakesManyRequestsOfACommandAboutAllKeys) {
  constexpr unsigned count = 20'000;
  std::vector<std::string> set{"MSET"};
  for (unsigned i = 0; i < count; ++i) set.insert(set.end(), {std::to_string(i), "v"});
  ASSERT_EQ(ask(set).kind, us::outcome_kind::done);
  const auto before = script_->batches().size();
  const auto outcome = ask({"KEYS", "*"});
  ASSERT_EQ(outcome.kind, us::outcome_kind::done) << outcome.text;
  capnp::FlatArrayMessageReader reply{us::as_words(outcome.reply), us::record_reader_options()};
  EXPECT_EQ(reply.getRoot<Reply>().getArray().size(), count);
  EXPECT_GE(script_->batches().size() - before, count / us::scan_budget::default_steps);
}

TEST_F(Gateway, TellsWhyOneOfThemWasNotExecuted) {
  script_->answer_with({{us::message::Outcome::REJECTED, us::message::Reason::FAILED, "not now"}});
  const auto outcome = ask({"KEYS", "*"});
  EXPECT_EQ(outcome.kind, us::outcome_kind::rejected);
  EXPECT_EQ(outcome.text, "not now");
}

}  // namespace
}  // namespace kv::test
