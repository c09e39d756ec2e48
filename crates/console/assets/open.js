// Leads a link from outside to its page. Only a browser that has seen the console knows the path of its pages.
"use strict";

if (localStorage.home) location.replace(localStorage.home + location.pathname.split("/").pop() + location.search);
