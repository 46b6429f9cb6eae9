#include "tests/runtime/supervision/supervised_children.hpp"

#include <caf/exit_reason.hpp>
#include <caf/system_messages.hpp>

#include <stdexcept>

namespace understudy::test {

namespace {

class scripted_child final : public node_actor {
 public:
  scripted_child(caf::actor_config& config, node_ptr node, child_script_ptr script,
                 std::string name)
      : node_actor(config, std::move(node)), script_(std::move(script)), name_(std::move(name)) {}

  caf::behavior make_behavior() override {
    set_exit_handler([this](const caf::exit_msg& exit) {
      script_->trace += "~" + name_;
      if (script_->shutdown_modes[name_] == shutdown_mode::exits) quit(exit.reason);
    });
    return serve({}, {[](const std::string& text) { throw std::runtime_error{text}; },
                      [this](bool) { quit(); }});
  }
  void on_exit() override { script_->trace += "-" + name_; }
  const char* name() const override { return "player"; }

 private:
  child_script_ptr script_;
  std::string name_;
};

}  // namespace

child_spec make_child(const node_ptr& node, const child_script_ptr& script, const std::string& name,
                      restart kind) {
  child_spec spec;
  spec.name = name;
  spec.restart = kind;
  spec.start = [node, script, name](caf::actor_system& system) {
    if (script->failing_starts[name]-- > 0) {
      script->trace += "!" + name;
      throw std::runtime_error{"cannot start"};
    }
    script->trace += "+" + name;
    return system.spawn<scripted_child>(node, script, name);
  };
  return spec;
}

supervisor_spec make_spec(const node_ptr& node, const child_script_ptr& script,
                          const std::string& names, strategy kind) {
  supervisor_spec spec;
  spec.name = "parent";
  spec.strategy = kind;
  spec.policy = {.restarts_max = 3,
                 .window = std::chrono::seconds{10},
                 .backoff_min = std::chrono::milliseconds{100},
                 .backoff_max = std::chrono::milliseconds{1000}};
  for (char name : names) spec.children.push_back(make_child(node, script, std::string{name}));
  return spec;
}

void crash(const caf::actor& child, const std::string& text) {
  post(child, text);
}

void finish(const caf::actor& child) {
  post(child, true);
}

}  // namespace understudy::test
