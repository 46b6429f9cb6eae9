#include "tests/support/faulty_code.hpp"

#include <understudy/steps.hpp>

#include "tests/support/fragile.hpp"

#include <mutex>
#include <stdexcept>
#include <type_traits>

namespace understudy::fragile {

namespace {

void note_passed(std::string_view key) {
  static std::mutex mutex;
  const std::lock_guard lock{mutex};
  current_release().passed_keys.emplace(key);
}

/// The body of all code of this program.
void run_code(std::string_view kind, std::string_view key = {}) {
  auto& release = current_release();
  if (kind != release.kind) return;
  if (release.bad_keys.empty() || release.bad_keys.contains(std::string{key})) strike(release.bug);
  note_passed(key);
}

template <class Chore>
void do_chore(typename Chore::Reader chore) {
  if constexpr (std::is_same_v<Chore, Sweep>)
    note_passed(chore.getKey().cStr());
  else
    run_code(shared_helper.name, chore.getKey().cStr());
}

template <class Chore>
void add_record_chore(service& target) {
  target.on<Chore, Runs>(
      [](typename Chore::Reader chore) { return chore.getKey(); },
      [](record<Draft>&, typename Chore::Reader chore, Runs::Builder) { do_chore<Chore>(chore); });
}

/// Returns true if `request` is meant for the code `kind`.
template <class Reader>
bool asks_for(Reader request, std::string_view kind) {
  return request.getKind().cStr() == kind;
}

template <class Reader>
void run_if_asked(Reader request, std::string_view kind) {
  if (asks_for(request, kind)) run_code(kind, request.getKey().cStr());
}

/// Lets all triggers commit before the first item crashes a node.
constexpr std::chrono::seconds fuse_length{2};

struct mailer : effect {
  using messages = list<Mail, Saw, Sand, Glue, Paint, Sweep>;
  static constexpr bool in_order = false;
  void on(Mail::Reader mail) { run_code("effect", mail.getKey().cStr()); }
  void on(Saw::Reader chore) { do_chore<Saw>(chore); }
  void on(Sand::Reader chore) { do_chore<Sand>(chore); }
  void on(Glue::Reader chore) { do_chore<Glue>(chore); }
  void on(Paint::Reader chore) { do_chore<Paint>(chore); }
  void on(Sweep::Reader chore) { do_chore<Sweep>(chore); }
};

struct gadget : entity<Gadget> {
  using requests = list<Trigger, Ask, Saw, Sand, Glue, Paint, Sweep>;
  using messages = list<Fuse, Ring, Note, answer<Mail>>;
  static constexpr bool tolerates_repeats = true;

  void on(Trigger::Reader request) {
    run_if_asked(request, "request");
    const bool starts_item = find_code_kind(request.getKind().cStr()).started_by == trigger::item;
    if (!starts_item || read().getIsTriggered()) return;
    edit().setIsTriggered(true);
    timer<Fuse>(fuse_length).setKind(request.getKind());
  }
  void on(Ask::Reader, Gadget::Builder reply) const { reply.setRuns(read().getRuns()); }

  void on(Fuse::Reader fuse) {
    if (asks_for(fuse, "timer"))
      timer<Ring>(std::chrono::milliseconds{1});
    else if (asks_for(fuse, "message"))
      send<Note>(ref<gadget>{key()});
    else
      send<Mail>(ref<mailer>{}).setKey(key());
  }
  void on(Ring::Reader) { run("timer"); }
  void on(Note::Reader) { run("message"); }
  void on(answer<Mail>) { run("answer"); }

  void on(Saw::Reader chore) { take<Saw>(chore); }
  void on(Sand::Reader chore) { take<Sand>(chore); }
  void on(Glue::Reader chore) { take<Glue>(chore); }
  void on(Paint::Reader chore) { take<Paint>(chore); }
  void on(Sweep::Reader chore) { take<Sweep>(chore); }

  template <class Chore>
  void take(typename Chore::Reader chore) {
    if (chore.getIsForEffect())
      send<Chore>(ref<mailer>{}).setKey(key());
    else
      do_chore<Chore>(chore);
  }

  void run(std::string_view kind) {
    run_code(kind, key());
    edit().setRuns(read().getRuns() + 1);
  }
};

/// Its second step follows an answer that has no handler.
struct procedure : steps<procedure, Procedure> {
  using requests = list<Trigger>;
  using messages = list<Fuse>;
  static auto plan() {
    return std::array{step{"mail", &procedure::mail}, step{"finish", &procedure::finish}};
  }

  void on(Trigger::Reader) {
    if (exists()) return;
    edit().setIsTriggered(true);
    timer<Fuse>(fuse_length);
  }
  void on(Fuse::Reader) { start_steps(); }
  void mail() { send<Mail>(ref<mailer>{}).setKey(key()); }
  void finish() { run_code("step", key()); }
};

struct artisan : actor {
  using requests = list<Trigger, Saw, Sand, Glue, Paint, Sweep>;

  artisan() { run_code("constructor"); }
  ~artisan() override {
    // The simulator also destroys the objects of a killed process, and ends a crash by an
    // exception.
    try {
      if (has_stopped) run_code("destructor");
    } catch (...) {
    }
  }

  void start() {
    run_code("start");
    if (current_release().kind == "callback")
      watch(ref<gadget>{"watched"}, [](Gadget::Reader) { run_code("callback"); });
    if (current_release().kind == "job") (void)run_job([] { run_code("job"); });
  }
  void stop() {
    run_code("stop");
    has_stopped = true;
  }

  void on(Trigger::Reader request) {
    run_if_asked(request, "actor_request");
    const std::string key = request.getKey();
    // These outlast the reply, so that many of them are pending when the first one crashes.
    if (asks_for(request, "request_callback"))
      after(fuse_length, [key] { run_code("request_callback", key); });
    if (asks_for(request, "request_job"))
      after(fuse_length, [this, key] { (void)run_job([key] { run_code("request_job", key); }); });
  }

  void on(Saw::Reader chore) { do_chore<Saw>(chore); }
  void on(Sand::Reader chore) { do_chore<Sand>(chore); }
  void on(Glue::Reader chore) { do_chore<Glue>(chore); }
  void on(Paint::Reader chore) { do_chore<Paint>(chore); }
  void on(Sweep::Reader chore) { do_chore<Sweep>(chore); }

  bool has_stopped = false;
};

struct foreman : actor {
  void start() {
    after(fuse_length, [] { run_code("singleton"); });
  }
};

struct apprentice : caf_actor<void(Trigger)> {
  using caf_actor::caf_actor;
};

caf::behavior apprentice_behavior(caf::event_based_actor* self) {
  if (current_release().kind == "caf_message") self->delayed_send(self, fuse_length, true);
  return {[](const caf_message<Trigger>& request) { run_if_asked(*request, "caf_request"); },
          [](bool) { run_code("caf_message"); }};
}

struct visitor : connection {
  void on_bytes(std::string_view key) override {
    run_code("connection", key);
    close();
  }
};

void add_record_code(service& target) {
  const auto key_of = [](EditDraft::Reader request) {
    run_if_asked(request, "key_function");
    return request.getKey();
  };
  target.kind<Draft>("draft").on<EditDraft, Runs>(
      key_of, [](record<Draft>& draft, EditDraft::Reader request, Runs::Builder) {
        run_if_asked(request, "record_request");
        draft.edit().setEdits(draft.read().getEdits() + 1);
        draft.edit().setKey(request.getKey());
      });
  add_record_chore<Saw>(target);
  add_record_chore<Sand>(target);
  add_record_chore<Glue>(target);
  add_record_chore<Paint>(target);
  add_record_chore<Sweep>(target);
  target.merge<Draft>([](const std::vector<Draft::Reader>& versions, Draft::Builder merged) {
    run_code("merge", versions.front().getKey().cStr());
    merged.setKey(versions.front().getKey());
  });

  target.on<CountDrafts, Runs>([](records<Draft>&, CountDrafts::Reader, Runs::Builder) {})
      .declare_keys<CountDrafts>([](CountDrafts::Reader request) {
        return all_partitions<Runs>(
            [key = std::string{request.getKey()}](const auto&, Runs::Builder) {
              run_code("reply_merge", key);
            });
      });
  if (current_release().kind == "periodic_task")
    target.every(std::chrono::seconds{1}, [](records<Draft>&) { run_code("periodic_task"); });
  if (current_release().kind == "partition_by")
    target.partition_by([](std::string_view key) {
      if (key.starts_with("item")) run_code("partition_by", key);
      return key;
    });
}

}  // namespace

const code_kind& find_code_kind(std::string_view name) {
  const auto* found = std::ranges::find(code_kinds, name, &code_kind::name);
  if (found == code_kinds.end()) throw std::invalid_argument{"no such kind of code"};
  return *found;
}

faulty_release& current_release() {
  static faulty_release release;
  return release;
}

void add_faulty_code(app& program, service& target, bool has_one_leader) {
  target.add<gadget>("gadget").add<mailer>("mailer").last_write_wins<Gadget>();
  if (has_one_leader) target.add<procedure>("procedure");
  add_record_code(target);

  program.actors.push_back(on_each_node<artisan>("artisan"));
  program.actors.push_back(on_one_node<foreman>("foreman"));
  program.actors.push_back(on_each_node<apprentice>("apprentice", apprentice_behavior));
  program.actors.push_back(on_each_connection<visitor>("visitor"));

  program.authenticate = [](const request_headers& headers) -> std::optional<principal> {
    run_code("authenticate", headers.bearer_token().value_or(""));
    return std::nullopt;
  };
  program.on_commit = [other = program.on_commit](const commit_event& event) {
    if (other) other(event);
    run_code("commit_hook");
  };
  if (current_release().kind == "span_hook")
    program.on_span = [other = program.on_span](const span& finished) {
      if (other) other(finished);
      run_code("span_hook");
    };
}

}  // namespace understudy::fragile
