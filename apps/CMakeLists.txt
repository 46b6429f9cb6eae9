foreach(folder cli auction balance counter guard kv lab tags throttle)
  add_subdirectory(${folder})
endforeach()
