// Tests the HTTP gateway with a fake kv replica.
#include "actors/client/gateway.hpp"
#include "apps/kv/commands/command_context.hpp"
#include "runtime/live/posix/live_clock.hpp"
#include "runtime/live/posix/live_random.hpp"
#include "tests/apps/kv/frontend/fake_replica.hpp"
#include "tests/support/caf_config.hpp"

#include <caf/actor_system.hpp>
#include <caf/send.hpp>
#include <gtest/gtest.h>

#include <future>
#include <string>
#include <thread>

namespace kv::test {
namespace {

class null_log final : public understudy::log_sink {
 public:
  void write(understudy::severity, std::string_view,
             std::initializer_list<understudy::log_field>) override {}
};

class Gateway : public testing::Test {
 protected:
  Gateway() {
    for (auto key : {understudy::replica_key("kv"), understudy::gateway_key("kv")})
      while (!node_->registry->find(key)) std::this_thread::yield();
  }
  ~Gateway() override {
    for (auto& actor : {replica_, gateway_}) caf::anon_send_exit(actor, caf::exit_reason::kill);
  }

  understudy::call_outcome execute(const std::vector<std::string>& command) {
    return start(command).get();
  }
  void request_stop() { caf::anon_send_exit(gateway_, caf::exit_reason::user_shutdown); }

  std::future<understudy::call_outcome> start(const std::vector<std::string>& command) {
    auto body = std::make_shared<capnp::MallocMessageBuilder>();
    auto into = body->initRoot<Command>().initArguments(static_cast<unsigned>(command.size()));
    for (unsigned i = 0; i < command.size(); ++i) into.set(i, understudy::data_of(command[i]));
    auto promise = std::make_shared<std::promise<understudy::call_outcome>>();
    auto outcome = promise->get_future();
    understudy::post(gateway_,
                     understudy::execute_batch{{understudy::execute_request{
                         capnp::typeId<Command>(), body, [promise](understudy::call_outcome o) {
                           promise->set_value(std::move(o));
                         }}}});
    return outcome;
  }

  std::shared_ptr<replica_script> script_ = std::make_shared<replica_script>();

 private:
  understudy::node_ptr make_node() {
    auto context = std::make_shared<understudy::node_context>();
    context->cluster = "test";
    context->name = "a";
    context->id = understudy::node_id_of("a");
    context->views->publish({.nodes = {{context->id, "a"}}});
    context->timing.request_timeout = std::chrono::seconds{30};
    context->ports.clock = std::make_shared<understudy::live_clock>(system_);
    context->ports.random = std::make_shared<understudy::live_random>();
    context->ports.log = std::make_shared<null_log>();
    return context;
  }

  understudy::test::caf_config config_;
  caf::actor_system system_{config_};
  understudy::node_ptr node_ = make_node();
  caf::actor replica_ = system_.spawn<fake_replica>(node_, script_);
  caf::actor gateway_ = understudy::spawn_gateway(system_, node_, "kv",
                                                  understudy::make_partitioning(make_service(), 1));
};

TEST_F(Gateway, AnswersKeysWithAnErrorIfOneRequestCannotScanThemAll) {
  constexpr unsigned count = 20'000;
  std::vector<std::string> set{"MSET"};
  for (unsigned i = 0; i < count; ++i) set.insert(set.end(), {std::to_string(i), "v"});
  ASSERT_EQ(execute(set).kind, understudy::outcome_kind::done);
  const auto outcome = execute({"KEYS", "*"});
  ASSERT_EQ(outcome.kind, understudy::outcome_kind::done) << outcome.text;
  capnp::FlatArrayMessageReader reply{understudy::as_words(outcome.reply),
                                      understudy::record_reader_options()};
  ASSERT_TRUE(reply.getRoot<Reply>().isError());
  EXPECT_STREQ(reply.getRoot<Reply>().getError().cStr(),
               "ERR too many keys to scan in one request: use SCAN");
}

TEST_F(Gateway, CompletesSubmittedRequestsDuringAGracefulShutdown) {
  auto submitted = start({"SET", "k", "v"});
  request_stop();
  EXPECT_EQ(submitted.get().kind, understudy::outcome_kind::done);
}

TEST_F(Gateway, ReportsTheReasonWhenARequestIsRejected) {
  script_->reply_with(
      {{understudy::message::Outcome::REJECTED, understudy::message::Reason::FAILED, "not now"}});
  const auto outcome = execute({"KEYS", "*"});
  EXPECT_EQ(outcome.kind, understudy::outcome_kind::rejected);
  EXPECT_EQ(outcome.text, "not now");
}

}  // namespace
}  // namespace kv::test
