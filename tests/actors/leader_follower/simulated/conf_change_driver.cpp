#include "tests/actors/leader_follower/simulated/conf_change_driver.hpp"

#include <algorithm>

namespace understudy::test {

using namespace raft;

using namespace std::chrono_literals;

conf_change_driver::conf_change_driver(caf::actor_config& config, node_ptr node,
                                       std::shared_ptr<conf_change_workload> work)
    : node_actor(config, std::move(node)), work_(std::move(work)) {}

caf::behavior conf_change_driver::make_behavior() {
  const auto key = actor_key_of("member-operator");
  register_as(key);
  client_ = members_client::make(shared_node(), handle(), key);
  schedule_next();
  return serve(dispatch_table{{client_->handler()}});
}

void conf_change_driver::on_exit() {
  node_actor::on_exit();
  client_.reset();
}

void conf_change_driver::schedule_next() {
  const auto wait =
      work_->never_remove ? work_->random->between(20, 200) : work_->random->between(100, 1500);
  after(std::chrono::milliseconds{wait}, [this] {
    if (work_->running)
      submit_random_change();
    else
      schedule_next();
  });
}

void conf_change_driver::submit_random_change() {
  auto& random = *work_->random;
  using message::ConfChangeAction;
  const auto dice = random.between(0, 9);
  auto action = dice < 3   ? ConfChangeAction::ADD
                : dice < 7 ? ConfChangeAction::PROMOTE
                           : ConfChangeAction::REMOVE;
  if (work_->never_remove && action == ConfChangeAction::REMOVE) action = ConfChangeAction::ADD;
  const auto& node = work_->nodes[random.between(0, work_->nodes.size() - 1)];
  const bool witness = std::ranges::find(work_->witnesses, node) != work_->witnesses.end();
  client_->submit({"lists", {}, action, node, node + ".example:7101", witness},
                  std::chrono::milliseconds{random.between(300, 1500)},
                  [this](const change_outcome& outcome) {
                    if (outcome.status == change_outcome::kind::done) ++work_->done;
                    schedule_next();
                  });
}

conf_change_submitter::conf_change_submitter(caf::actor_config& config, node_ptr node,
                                             members_client::change_request request,
                                             std::chrono::milliseconds timeout,
                                             std::shared_ptr<std::optional<change_outcome>> result)
    : node_actor(config, std::move(node)),
      request_(std::move(request)),
      timeout_(timeout),
      result_(std::move(result)) {}

caf::behavior conf_change_submitter::make_behavior() {
  const auto key = actor_key_of("member-request");
  register_as(key);
  client_ = members_client::make(shared_node(), handle(), key);
  client_->submit(request_, timeout_, [this](const change_outcome& outcome) {
    *result_ = outcome;
    quit();
  });
  return serve(dispatch_table{{client_->handler()}});
}

void conf_change_submitter::on_exit() {
  node_actor::on_exit();
  client_.reset();
}

}  // namespace understudy::test
