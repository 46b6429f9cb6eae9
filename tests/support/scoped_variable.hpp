#pragma once
/// Environment variables that last for one test.

#include <cstdlib>
#include <string>

namespace understudy::test {

/// Sets an environment variable, and removes it when the scope ends.
class scoped_variable {
 public:
  scoped_variable(const char* name, const std::string& value) : name_(name) {
    ::setenv(name, value.c_str(), 1);
  }
  ~scoped_variable() { ::unsetenv(name_); }
  scoped_variable(const scoped_variable&) = delete;
  scoped_variable& operator=(const scoped_variable&) = delete;

 private:
  const char* name_;
};

/// Makes process_cluster run the program at `path` instead of kv.
inline scoped_variable run_program(const char* path) {
  return {"UNDERSTUDY_KV", path};
}

}  // namespace understudy::test
