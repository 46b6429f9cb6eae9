// Code that a user would naturally write, and that must not compile. Each comment has a part of
// the compiler's message, which names the cure. See spellings_test.cmake.
#include <understudy/connection.hpp>
#include <understudy/steps.hpp>

#include "spellings.capnp.h"

namespace us = understudy;
using namespace std::chrono_literals;

struct notebook : us::entity<Note> {
  using requests = us::list<Get>;
  Note::Reader on(Get::Reader) const { return read(); }
};
const us::ref<notebook> diary{"diary"};

struct careless : us::connection {
  us::coroutine<> fill(Note::Builder out);
  us::coroutine<> greet(Play::Reader play);
  us::coroutine<> handle(std::string_view line);
  us::coroutine<> count(int& total);
  us::coroutine<> work();

  void forget_to_await(Note::Builder out) {
    // error: co_await it, or start it with spawn
    fill(out);
    // error: pauses only with co_await
    after(1s);
  }
  void spawn_what_would_dangle(Play::Reader play, Note::Builder out, std::string_view line) {
    // error: cannot keep a Reader, a Builder or a view
    spawn(&careless::fill, out);
    // error: cannot keep a Reader, a Builder or a view
    spawn(&careless::greet, play);
    // error: cannot keep a Reader, a Builder or a view
    spawn(&careless::handle, line);
    // error: takes the function and its arguments apart
    spawn(greet(play));
    // error: a spawned lambda captures only
    spawn([this, play]() -> us::coroutine<> { co_await greet(play); });
    int total = 0;
    // error: a spawned lambda captures only
    spawn([&total]() -> us::coroutine<> { co_return (void)++ total; });
    // error: needs std::ref
    spawn(&careless::count, total);
  }
  us::coroutine<int> check(const std::string& name);
  us::coroutine<bool> verify(const std::string& name);
  us::coroutine<char> inspect(const std::string& name);
  us::coroutine<> outlive_arguments(std::string name) {
    auto checked = check(name + "!");
    // error: a coroutine in a variable may outlive its arguments
    co_await checked;
    auto verified = verify(name + "!");
    // error: a coroutine in a variable may outlive its arguments
    co_await std::move(verified);
    auto inspected = inspect(name + "!");
    // error: a coroutine in a variable may outlive its arguments
    co_await us::when_all(std::move(inspected), work());
  }
  void pass_coroutines_as_callbacks() {
    // error: a callback cannot be a coroutine
    after(1s, [this]() -> us::coroutine<> { co_await work(); });
    // error: a callback cannot be a coroutine
    call<Get>(diary).then([this](auto) { return work(); });
    // error: a callback cannot be a coroutine
    run_job([] {}).then([this](auto) { return work(); });
    // error: a callback cannot be a coroutine
    watch(diary, [this](Note::Reader) { return work(); });
    // error: a callback cannot be a coroutine
    watch_nodes([this](const auto&) { return work(); });
    // error: a callback cannot be a coroutine
    poster()([this] { return work(); });
    // error: a callback cannot be a coroutine
    call<Get>(diary, [this](auto) { return work(); });
    // error: a job cannot be a coroutine
    (void)run_job([this] { return work(); });
  }
  // error: a view would outlive the coroutine
  us::coroutine<capnp::Text::Reader> return_a_view() { co_return "text"; }
  // error: starts such a function with spawn
  void on_bytes(std::string_view) override { co_await work(); }
};

struct with_private_start : us::actor {
 private:
  void start() {}
};

struct with_two_replies : us::actor {
  using requests = us::list<Note>;
  Note::Reader on(Note::Reader note, Note::Builder) { return note; }
};

struct with_setting_of_an_entity : us::actor {
  static constexpr bool parallel = true;
};

struct with_name : us::actor {
  explicit with_name(std::string_view) {}
};

void define_actors(const std::string& name) {
  // error: are public, have no parameters
  (void)us::on_each_node<with_private_start>("a");
  // error: Reply::Reader if it has no second parameter
  (void)us::on_each_node<with_two_replies>("b");
  // error: only an entity has .parallel
  (void)us::on_each_node<with_setting_of_an_entity>("c");
  // error: a view would outlive its memory
  (void)us::on_each_node<with_name>("d", std::string_view{name});
}

struct with_bare_delay : us::entity<Note> {
  using requests = us::list<Get>;
  void on(Get::Reader) {
    // error: takes a duration, such as 5s
    timer<Get>(5000);
    // error: throw the rejection
    us::rejected{"too late"};
  }
};

struct with_ignored_response : us::effect {
  using messages = us::list<Get>;
  static constexpr bool in_order = false;
  void on(Get::Reader) {
    // error: check ok
    http().post("https://example.com", "{}");
  }
};

struct trip : us::steps<trip, Note> {
  using requests = us::list<Get>;
  static auto plan() { return std::array{step{"book", &trip::book}}; }
  void on(Get::Reader) { start_steps(); }
  void book() {}
};
struct short_trip : trip {};

void define_service(us::service& s) {
  // error: would run the plan of another class
  s.add<short_trip>("trip");
  // error: the result of this handler would be ignored
  s.on<Get, Note>([](us::records<Note>&, Get::Reader, Note::Builder) { return false; });
  // error: the result of a merge function would be ignored
  s.merge<Note>([](const auto& versions, auto) { return versions[0]; });
}

struct login {
  std::string name;
};
// error: give the struct a constructor
#if __GNUC__ == 12
us::coroutine<> log_in(login) {
  co_return;
}
#else
#error "only GCC 12 needs to say: give the struct a constructor"
#endif
