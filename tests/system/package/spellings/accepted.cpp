// Code that a user would naturally write, and that must work. spellings_test.cmake runs it under
// AddressSanitizer, so each text is too long for the buffer inside a std::string.
#include <understudy/alone.hpp>

#include <gmock/gmock.h>

#include <array>

#include "spellings.capnp.h"

namespace {

namespace us = understudy;
using namespace std::chrono_literals;
using testing::ElementsAre;
using testing::HasSubstr;

const std::string long_text(100, 'x');

auto note_with(const std::string& text) {
  return [&text](Note::Builder note) { note.setText(text); };
}

struct notebook : us::entity<Note> {
  using requests = us::list<Note, Get, Play>;

  Note::Reader on(Note::Reader note) { return edit(note); }
  Note::Reader on(Get::Reader) const { return read(); }
  Note::Reader on(Play::Reader play) {
    auto tags = read().getTags();
    for (int i = 0; i < 3; ++i) tags = us::append(tags, play.getText());
    edit().setTags(tags);
    return read();
  }
};
const us::ref<notebook> diary{"diary"};

/// Counts the local variables of coroutines, and reads a member of their actor when one ends.
class witness {
 public:
  explicit witness(const std::string& member) : member_(member) { ++count; }
  witness(const witness&) = delete;
  ~witness() {
    EXPECT_EQ(member_, long_text);
    --count;
  }

  static inline int count = 0;

 private:
  const std::string& member_;
};

/// Has one coroutine for each spelling. Each must yield `long_text`.
struct speller : us::actor {
  using requests = us::list<Play, Get>;
  using text = us::coroutine<std::string>;

  us::coroutine<> on(Play::Reader play, Note::Builder out) {
    const witness alive{member};
    const auto result = co_await (this->*scripts.at(play.getScript()))(play);
    out.setText(result);
  }
  void on(Get::Reader) { throw std::runtime_error{"on purpose"}; }

  text keep_reply(Play::Reader) {
    const auto reply = (co_await call<Get>(diary)).reply();
    co_await after(1s);
    co_return reply.getText();
  }
  text keep_parts_of_replies(Play::Reader) {
    const Note::Reader sliced = (co_await call<Get>(diary)).reply();
    const auto field = (co_await call<Get>(diary)).reply().getText();
    const auto& error = (co_await call<Get>(us::ref<notebook>{long_text + '\0'})).error_message();
    co_await after(0.5s);
    EXPECT_THAT(error, HasSubstr("zero byte"));
    EXPECT_EQ(sliced.getText(), field);
    co_return field;
  }
  text keep_two_of_one_line(Play::Reader) {
    const auto get = [this] { return call<Get>(diary); };
    const std::pair both{(co_await get()).reply().getText(), (co_await get()).reply().getText()};
    EXPECT_EQ(both.first, both.second);
    co_return both.first;
  }
  text keep_value(Play::Reader) {
    const auto& value = (co_await run_job([] { return long_text; })).value();
    auto& move_only = (co_await run_job([] { return std::make_unique<int>(7); })).value();
    co_await after(1s);
    EXPECT_EQ(*move_only, 7);
    co_return value;
  }
  us::coroutine<Note::Reader> build_note(const std::string& content) {
    const witness alive{member};
    capnp::MallocMessageBuilder memory;
    memory.initRoot<Note>().setText(content);
    co_await after(1s);
    co_return memory.getRoot<Note>().asReader();
  }
  text await_reader(Play::Reader play) {
    const Note::Reader note = co_await build_note(play.getText());
    co_await after(1s);
    co_return note.getText();
  }
  us::coroutine<> fail_at_depth(int depth) {
    const witness alive{member};
    co_await after(1s);
    if (depth == 0) throw us::rejected{long_text};
    co_await fail_at_depth(depth - 1);
  }
  text catch_exception(Play::Reader) {
    try {
      co_await fail_at_depth(2);
    } catch (const us::rejected& e) {
      co_return e.what();
    }
    co_return "no exception";
  }
  us::coroutine<int> never_wait() { co_return 1; }
  text loop_without_waiting(Play::Reader) {
    int sum = 0;
    while (sum < 200'000) sum += co_await never_wait();
    co_return long_text;
  }
  text await_lambda(Play::Reader play) {
    const auto fetch = [this, copy = std::string{play.getText()}]() -> text {
      co_await after(1s);
      co_return copy;
    };
    co_return co_await fetch();
  }
  us::coroutine<> store_later(const std::string& content, us::owned_reader<Play> play) {
    const witness alive{member};
    co_await after(1s);
    EXPECT_EQ(play.getText(), content);
    stored = content;
    co_await after(std::chrono::hours::max());
    ADD_FAILURE() << "the pause has overflowed";
  }
  text spawn_member(Play::Reader play) {
    spawn(&speller::store_later, std::string{play.getText()}, us::owned_reader<Play>{play});
    co_await after(2s);
    co_return stored;
  }
  text spawn_lambda(Play::Reader) {
    after(1s, [this] {
      const auto store = [this](std::string_view content) -> us::coroutine<> {
        const witness alive{member};
        co_await call<Get>(diary);
        stored = content;
      };
      spawn(store, long_text);
    });
    while (stored.empty()) co_await after(1s);
    co_return stored;
  }
  /// An awaiter of the program's own, which can be neither copied nor moved.
  struct nap : std::suspend_always {
    explicit nap(speller* own) : self(own), alive(own->member) {}
    void await_suspend(std::coroutine_handle<> frame) const { self->after(500ms, frame); }
    speller* self;
    witness alive;
  };
  struct bedtime {
    nap operator co_await() const { return nap{self}; }
    speller* self;
  };
  struct decline : std::suspend_always {
    bool await_suspend(std::coroutine_handle<>) const { return false; }
  };
  struct bounce : std::suspend_always {
    auto await_suspend(std::coroutine_handle<> frame) const { return frame; }
    std::string await_resume() const { return long_text; }
  };
  text await_own_awaitables(Play::Reader) {
    co_await nap{this};
    nap named{this};
    co_await named;
    co_await bedtime{this};
    co_await decline{};
    co_return co_await bounce{};
  }
  text collect_readers(Play::Reader) {
    std::vector<Note::Reader> notes;
    for (int i = 0; i < 6; ++i) notes.push_back((co_await call<Get>(diary)).reply());
    co_return notes.front().getText();
  }
  text forward(Play::Reader play) { return keep_reply(play); }

  static constexpr std::array scripts{
      &speller::keep_reply,     &speller::keep_parts_of_replies, &speller::keep_value,
      &speller::await_reader,   &speller::catch_exception,       &speller::loop_without_waiting,
      &speller::await_lambda,   &speller::spawn_member,          &speller::spawn_lambda,
      &speller::forward,        &speller::keep_two_of_one_line,  &speller::await_own_awaitables,
      &speller::collect_readers};
  std::string member = long_text;
  std::string stored;
};

/// Ends one suspension of the coroutines of `it`: replies to a call, or lets time pass.
template <class Actor>
void take_step(us::alone<Actor>& it) {
  auto probe = it.probe(diary);
  if (probe.empty())
    it.advance(500ms);
  else
    probe.template expect<Get>().reply(note_with(long_text));
}

TEST(Coroutines, WorkOrEndWithTheirActorAtEachSuspension) {
  enum class ending { failure, stop };
  for (std::uint32_t script = 0; script < speller::scripts.size(); ++script)
    for (const auto how : {ending::failure, ending::stop})
      for (int steps = 0, is_done = false; !is_done; ++steps) {
        SCOPED_TRACE(testing::Message{} << "script " << script << " after " << steps << " steps");
        ASSERT_LT(steps, 20);
        us::alone<speller> it{{.job_duration = 500ms}};
        const auto call = it.call<Play>([&](auto play) {
          play.setScript(script);
          play.setText(long_text);
        });
        for (int i = 0; i < steps; ++i) take_step(it);
        is_done = call.completed();
        if (is_done) {
          EXPECT_EQ(call.reply().getText(), long_text);
        }
        if (how == ending::failure) {
          EXPECT_THROW(it.call<Get>(), us::actor_failure);
          EXPECT_TRUE(is_done || call.unknown());
        } else {
          it.stop();
          it.advance(5s);  // The open request may still end in this time.
          EXPECT_TRUE(call.completed());
        }
        EXPECT_EQ(witness::count, 0);
        // Late replies, jobs and timers must find nothing to resume.
        for (int i = 0; i < 4; ++i) take_step(it);
      }
}

struct relay : speller {
  using requests = us::list<Get, Play, Note>;

  us::coroutine<Note::Reader> on(Get::Reader) { co_return (co_await call<Get>(diary)).reply(); }
  us::coroutine<> on(Play::Reader, us::responder<Note>) { co_await fail_at_depth(1); }
  Note::Reader on(Note::Reader note) { return note; }
};

TEST(Handlers, RejectTheirRequestByTheExceptionOfAHelper) {
  us::alone<relay> it{"a"};
  const auto call = it.call<Play>().wait();
  EXPECT_TRUE(call.rejected());
  EXPECT_EQ(call.error_message(), long_text);
  EXPECT_EQ(witness::count, 0);
}

TEST(Handlers, OfAnActorReturnAReader) {
  us::alone<relay> it{"a"};
  const auto echoed = it.call<Note>(note_with(long_text)).reply();
  const auto relayed = it.call<Get>();
  take_step(it);
  EXPECT_EQ(echoed.getText(), long_text);
  EXPECT_EQ(relayed.reply().getText(), long_text);
}

TEST(Handlers, OfAnEntityReturnAReader) {
  us::alone<notebook> it{"diary"};
  EXPECT_EQ(it.call<Get>().reply().getText(), "");
  EXPECT_EQ(it.call<Note>(note_with(long_text)).reply().getText(), long_text);
  const auto tagged = it.call<Play>([](auto play) { play.setText(long_text); }).reply();
  EXPECT_EQ(it.call<Get>().reply().getText(), long_text);
  ASSERT_EQ(tagged.getTags().size(), 3u);
  for (const auto tag : tagged.getTags()) EXPECT_EQ(tag, long_text);
}

/// Loads and saves in several steps, on each node or for a connection.
template <class Base>
struct keeper : Base {
  us::coroutine<> load(const char* step) {
    const witness alive{member};
    co_await this->template call<Get>(diary);
    co_await this->after(500ms);
    this->log(step);
  }
  us::coroutine<> start() {
    co_await load("started");
    this->after(500ms, [this] { tick(); });
  }
  us::coroutine<> stop() { co_await load("stopped"); }
  virtual void tick() {}

  std::string member = long_text;
};

struct node_keeper : keeper<us::actor> {
  using requests = us::list<Get>;
  void on(Get::Reader) { log("request"); }
};

TEST(Start, HoldsRequestsUntilItHasEnded) {
  us::alone<node_keeper> it{"a"};
  const auto impatient = it.call<Get>({}, {.timeout = 100ms}).wait();
  EXPECT_THAT(impatient.error_message(), HasSubstr("the end of its start()"));
  it.call<Get>();
  take_step(it);
  take_step(it);
  EXPECT_THAT(it.log_lines(), ElementsAre("started", "request"));
}

TEST(Stop, RunsToItsEndUnlessStartIsCutOff) {
  for (int steps = 0; steps <= 2; ++steps) {
    us::alone<node_keeper> it{"a"};
    for (int i = 0; i < steps; ++i) take_step(it);
    it.stop();
    for (int i = 0; i < 4; ++i) take_step(it);
    EXPECT_EQ(witness::count, 0);
    if (steps < 2)
      EXPECT_THAT(it.log_lines(), ElementsAre());
    else
      EXPECT_THAT(it.log_lines(), ElementsAre("started", "stopped"));
  }
}

struct connection_keeper : keeper<us::connection> {
  void tick() override { log("tick"); }
  void on_bytes(std::string_view) override {
    log("input");
    call<Note>(us::ref<notebook>{"other"}).then([this](auto) { log("result"); });
    close();
  }
};

TEST(Stop, OfAConnectionGetsOnlyItsOwnResults) {
  us::alone<connection_keeper> it{"a"};
  it.send("x");
  take_step(it);
  take_step(it);
  it.probe(us::ref<notebook>{"other"}).expect<Note>().reply();
  take_step(it);
  take_step(it);
  EXPECT_THAT(it.log_lines(), ElementsAre("started", "input", "stopped"));
  EXPECT_FALSE(it.is_open());
}

struct endless_goodbye : keeper<us::connection> {
  void start() { close(); }
  us::coroutine<> stop() {
    const witness alive{member};
    co_await after(1h);
  }
  void on_bytes(std::string_view) override {}
};

TEST(Stop, OfAConnectionIsBounded) {
  us::alone<endless_goodbye> it{"a"};
  EXPECT_EQ(witness::count, 1);
  it.advance(5s);
  EXPECT_EQ(witness::count, 0);
  EXPECT_FALSE(it.is_open());
}

}  // namespace
